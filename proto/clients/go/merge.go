package ringside

import (
	"encoding/json"
	"maps"
	"reflect"
	"strings"
)

// merged returns the new value, with the parts of the stored one that V cannot hold. Those may be the fields of a newer
// version of the app during a deploy, or digits that a float64 has rounded away.
func (t *Turn[V]) merged() json.RawMessage {
	value := encode(t.Value)
	if t.original == nil || ascii(t.original) == t.stored {
		return value
	}
	var m merger
	result := encode(m.merge(tree(t.original), tree([]byte(t.stored)), tree(value)))
	if m.hasDropped && m.hasAdded { // what is gone may have been edited or moved, and we cannot tell into what
		refuse("the change would drop fields or digits of the stored value that %T cannot hold; add fields for them", t.Value)
	}
	var intended, actual *V
	must(decode(value, &intended))
	must(decode(result, &actual))
	if !reflect.DeepEqual(tree(encode(actual)), tree(encode(intended))) {
		refuse("the stored value has fields that %T does not write, and they override the change; add fields for them", t.Value)
	}
	return result
}

type merger struct {
	hasDropped bool // the handler has removed something of which it saw only a part
	hasAdded   bool
}

// merge applies the handler's change, from before to after, to the original.
func (m *merger) merge(original, before, after any) any {
	if reflect.DeepEqual(before, after) {
		return original
	}
	switch after := after.(type) {
	case map[string]any:
		original, _ := original.(map[string]any)
		before, _ := before.(map[string]any)
		for field := range after {
			_, wasKnown := before[field]
			m.hasAdded = m.hasAdded || !wasKnown
		}
		unknown := map[string]any{}
		for name, member := range original {
			field := fieldFor(name, before, after)
			old, wasKnown := before[field]
			if changed, isKnown := after[field]; isKnown && wasKnown {
				after[field] = m.merge(member, old, changed)
			} else if wasKnown {
				m.hasDropped = m.hasDropped || !holds(old, member)
			} else if !isKnown {
				unknown[name] = member
			}
		}
		maps.Copy(after, unknown)
	case []any:
		original, _ := original.([]any)
		before, _ := before.([]any)
		if len(original) > len(before) {
			refuse("a stored array has more elements than its Go type; use a slice")
		}
		m.mergeElements(original, before[:len(original)], after)
	case nil:
		m.hasDropped = m.hasDropped || !holds(before, original)
	}
	return after
}

// fieldFor returns the name under which a stored member is written back. encoding/json ignores case when it reads.
func fieldFor(name string, objects ...map[string]any) string {
	if _, isExact := objects[0][name]; !isExact {
		for _, object := range objects {
			for field := range object {
				if strings.EqualFold(field, name) {
					return field
				}
			}
		}
	}
	return name
}

// mergeElements recognizes elements by their content, because they may have moved.
func (m *merger) mergeElements(original, before, after []any) {
	unmatched := map[string][]int{}
	for index, element := range before {
		text := string(encode(element))
		unmatched[text] = append(unmatched[text], index)
	}
	for index, element := range after {
		text := string(encode(element))
		if places := unmatched[text]; len(places) > 0 {
			after[index], unmatched[text] = original[places[0]], places[1:]
		} else {
			m.hasAdded = true
		}
	}
	for _, places := range unmatched {
		for _, index := range places {
			m.hasDropped = m.hasDropped || !holds(before[index], original[index])
		}
	}
}

// holds reports whether decoding has kept every member and digit of the original. omitempty accounts for empty members.
func holds(decoded, original any) bool {
	switch original := original.(type) {
	case map[string]any:
		decoded, _ := decoded.(map[string]any)
		for name, member := range original {
			if !holds(decoded[fieldFor(name, decoded)], member) {
				return false
			}
		}
	case []any:
		decoded, _ := decoded.([]any)
		for index, element := range original {
			if index >= len(decoded) || !holds(decoded[index], element) {
				return false
			}
		}
	case json.Number:
		decoded, _ := decoded.(json.Number)
		return significant(string(decoded)) == significant(string(original))
	default:
		return decoded != nil || original == nil || original == "" || original == false
	}
	return true
}
