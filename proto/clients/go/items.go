package ringside

import (
	"encoding/json"
	"errors"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"
)

// ringside's limits. The library checks them too, so that the call at fault gets the error and the turn can go on.
const (
	itemNameBytes, keyAndNameBytes = 1024, 2600
	boundBytes                     = 2048 // of a range
	itemBytes, itemDepth           = 1 << 20, 200
	postBytes                      = 24 << 20
	turnItemChanges, turnItemBytes = 10_000, 16 << 20
	namesPerRead, itemsPerPage     = 100, 1000
	targetBytes                    = 8000 // leaves room for the rest of a request line of 8 KiB
)

const jsonType, bytesType = "application/json", "application/octet-stream"

// An Item is one entry of a key's ordered collection.
type Item struct {
	Name    string
	Type    string // the media type: application/json, or application/octet-stream for a []byte
	Content []byte
}

// Decode decodes the item's JSON into a pointer. A *[]byte gets the content as it is, whatever its type.
// Content that isn't JSON also fits a *string, and an *any gets it as a string if it is text, and otherwise as a []byte.
func (i Item) Decode(into any) (err error) {
	mediaType, _, _ := strings.Cut(strings.ToLower(i.Type), ";")
	mediaType = strings.TrimSpace(mediaType)
	if raw, ok := into.(*[]byte); ok {
		*raw = i.Content
	} else if mediaType == jsonType || strings.HasSuffix(mediaType, "+json") {
		err = decode(i.Content, into)
	} else if text, ok := into.(*string); ok {
		*text = string(i.Content)
	} else if value, ok := into.(*any); !ok {
		err = fmt.Errorf("its type is %s, so use a *[]byte or a *string", i.Type)
	} else if strings.HasPrefix(mediaType, "text/") && utf8.Valid(i.Content) {
		*value = string(i.Content)
	} else {
		*value = i.Content
	}
	if err != nil {
		return fmt.Errorf("cannot decode the item %q: %w", i.Name, err)
	}
	return nil
}

// A Range selects items by name. Names are ordered by their bytes, as Go orders strings. The zero Range selects all items.
type Range struct {
	Prefix     string
	Start, End string // Start is inclusive and End exclusive, even with Reverse

	// Only for List and Names:
	After   string // continues after this name, in the direction of reading
	Limit   int    // 0: no limit
	Reverse bool
}

func (r Range) contains(name string) bool {
	isAfter := r.After == "" || !r.Reverse && name > r.After || r.Reverse && name < r.After
	return isAfter && strings.HasPrefix(name, r.Prefix) && name >= r.Start && (r.End == "" || name < r.End)
}

func (r Range) check() {
	for _, bound := range []string{r.Prefix, r.Start, r.End, r.After} {
		if len(bound) > boundBytes || !utf8.ValidString(bound) {
			refuse("the bounds of a range must be at most %d bytes of UTF-8, not %.80q", boundBytes, bound)
		}
	}
	if r.End != "" && r.Start > r.End {
		refuse("the Start of a range comes after its End; swap them, because they keep their meaning even with Reverse")
	} else if r.Limit < 0 {
		refuse("the Limit of a range must be 0 or more, not %d", r.Limit)
	}
}

func (r Range) checkUnpaged(method string) {
	if r.check(); r != (Range{Prefix: r.Prefix, Start: r.Start, End: r.End}) {
		refuse("%s takes a Range with only Prefix, Start and End", method)
	}
}

// itemTurn is a Turn without its type parameter.
type itemTurn interface {
	changeItems(effect Effect, size int)
	prepareItemRead(key string) (chain string, isServed bool)
	fakeItems(key string, selects func(name string) bool) []Item
}

// An ItemReader reads the items of one key.
type ItemReader struct {
	turn itemTurn
	key  string
}

// Items reads and changes the items of the turn's own key. Changes are stored with the turn, and its reads already see them.
// A change that returns an error has done nothing, and the turn can go on.
type Items struct{ ItemReader }

// Items returns the items of this key.
func (t *Turn[V]) Items() Items { return Items{t.ItemsOf(t.Key)} }

// ItemsOf returns the items of any key, for reading. To change another key's items, send it a message.
func (t *Turn[V]) ItemsOf(key string) ItemReader { return ItemReader{t, key} }

// Put adds or replaces an item of up to 1 MiB. A []byte is stored as it is, and anything else as JSON.
func (c Items) Put(name string, value any) error {
	return try(func() {
		c.checkName(name)
		item := itemOf(name, value)
		if len(item.Content) > itemBytes {
			refuse("the item %q has %d bytes, but the limit is %d; split it into several items", name, len(item.Content), itemBytes)
		} else if item.Type == jsonType && isTooDeep(item.Content) {
			refuse("the item %q is nested more than %d levels deep; flatten it, or store it as a []byte", name, itemDepth)
		}
		effect := Effect{"put": name, "json": json.RawMessage(item.Content)}
		if item.Type == bytesType {
			effect = Effect{"put": name, "base64": item.Content}
		}
		c.turn.changeItems(effect, len(name)+len(item.Content))
	})
}

// Delete deletes an item, if it exists.
func (c Items) Delete(name string) error {
	return try(func() {
		c.checkName(name)
		c.turn.changeItems(Effect{"delete": name}, len(name))
	})
}

// DeleteRange deletes the items with a Prefix, from a Start or before an End, however many there are.
// The zero Range is an error, so that a prefix which is empty by accident doesn't delete everything.
// An empty Start or End means that there's no such bound, so check that a cutoff isn't empty before you pass it.
func (c Items) DeleteRange(r Range) error {
	return try(func() {
		if r.checkUnpaged("DeleteRange"); r == (Range{}) {
			refuse("the range has no Prefix, Start or End; use DeleteAll to delete all items")
		}
		bounds := map[string]string{}
		for name, bound := range map[string]string{"prefix": r.Prefix, "start": r.Start, "end": r.End} {
			if bound != "" {
				bounds[name] = bound
			}
		}
		c.turn.changeItems(Effect{"delete_range": bounds}, len(r.Prefix+r.Start+r.End))
	})
}

// DeleteAll deletes all items of this key.
func (c Items) DeleteAll() error {
	return try(func() { c.turn.changeItems(Effect{"delete_range": map[string]string{"prefix": ""}}, 0) })
}

// Get decodes an item into a pointer as Item.Decode does, and reports whether the item exists.
func (c ItemReader) Get(name string, into any) (found bool, err error) {
	err = try(func() {
		c.checkName(name)
		if item, exists := c.get(name); exists {
			found = true
			must(item.Decode(into))
		}
	})
	return found, err
}

func (c ItemReader) get(name string) (Item, bool) {
	chain, isServed := c.turn.prepareItemRead(c.key)
	if !isServed {
		for _, item := range c.turn.fakeItems(c.key, func(each string) bool { return each == name }) {
			return item, true
		}
		return Item{}, false
	}
	reply, err := get(pathOf("items", c.key, name), chain)
	must(except(err, "not_found"))
	return Item{name, reply.header.Get("Content-Type"), reply.body}, err == nil
}

// GetMany returns those of the named items that exist, by name. It makes one call for up to 100 names.
func (c ItemReader) GetMany(names ...string) (map[string]Item, error) {
	found := map[string]Item{}
	err := try(func() {
		wanted := map[string]bool{}
		for _, name := range names {
			c.checkName(name)
			wanted[name] = true
		}
		var items []Item
		if chain, isServed := c.turn.prepareItemRead(c.key); isServed {
			items = c.fetchNamed(names, chain)
		} else {
			items = c.turn.fakeItems(c.key, func(name string) bool { return wanted[name] })
		}
		for _, item := range items {
			found[item.Name] = item
		}
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

func (c ItemReader) fetchNamed(names []string, chain string) (items []Item) {
	for most := namesPerRead; len(names) > 0; {
		path, count := pathOf("items", c.key, "")+"?name="+escape(names[0]), 1
		for ; count < most && count < len(names); count++ {
			longer := path + "&name=" + escape(names[count])
			if len(longer) > targetBytes {
				break
			}
			path = longer
		}
		page, _, err := fetchItems(path, chain)
		if surelyFit := turnItemBytes/itemBytes - 1; errors.Is(err, Error("bad_request")) && count > surelyFit {
			most = surelyFit // the items exceed the 16 MiB of one response
			continue
		}
		must(err)
		items, names = append(items, page...), names[count:]
	}
	return items
}

// List returns the items in a range, in order. Without a Limit, it loads the whole range into memory.
func (c ItemReader) List(r Range) (items []Item, err error) {
	err = try(func() { items = c.list(r, "") })
	return items, err
}

// Names is like List, but transfers only the names.
func (c ItemReader) Names(r Range) (names []string, err error) {
	err = try(func() {
		names = []string{}
		for _, item := range c.list(r, "true") {
			names = append(names, item.Name)
		}
	})
	return names, err
}

func (c ItemReader) list(r Range, namesOnly string) []Item {
	r.check()
	chain, isServed := c.turn.prepareItemRead(c.key)
	if !isServed {
		items := c.turn.fakeItems(c.key, r.contains)
		sort.Slice(items, func(a, b int) bool { return items[a].Name < items[b].Name != r.Reverse })
		if r.Limit > 0 && r.Limit < len(items) {
			return items[:r.Limit]
		}
		return items
	}
	items, reverse := []Item{}, ""
	if r.Reverse {
		reverse = "true"
	}
	for {
		size := r.Limit - len(items)
		if r.Limit == 0 || size > itemsPerPage {
			size = itemsPerPage
		}
		query := queryOf("prefix", r.Prefix, "start", r.Start, "end", r.End, "after", r.After,
			"limit", strconv.Itoa(size), "reverse", reverse, "names_only", namesOnly)
		page, hasMore, err := fetchItems(pathOf("items", c.key, "")+query, chain)
		must(err)
		if items = append(items, page...); !hasMore || len(items) == r.Limit {
			return items
		}
		r.After = page[len(page)-1].Name
	}
}

// Count returns the number of items with a Prefix, from a Start or before an End. It takes time in proportion to that number.
func (c ItemReader) Count(r Range) (int, error) {
	var result struct{ Count int }
	err := try(func() {
		r.checkUnpaged("Count")
		if chain, isServed := c.turn.prepareItemRead(c.key); isServed {
			query := queryOf("count", "true", "prefix", r.Prefix, "start", r.Start, "end", r.End)
			must(getJSON(pathOf("items", c.key, "")+query, chain, &result))
		} else {
			result.Count = len(c.turn.fakeItems(c.key, r.contains))
		}
	})
	return result.Count, err
}

func (c ItemReader) checkName(name string) {
	if name == "" || len(name) > itemNameBytes || !utf8.ValidString(name) || strings.Contains(name, "\x00") {
		refuse("the name of an item must be 1 to %d bytes of UTF-8 without NUL, not %.80q", itemNameBytes, name)
	}
	keyBytes := len(c.key)
	for _, each := range []byte(c.key) {
		if each <= ' ' || each > '~' || each == '%' { // percent-encoded in Ringside-Key
			keyBytes += 2
		}
	}
	if keyBytes+len(name) > keyAndNameBytes {
		refuse("the percent-encoded key and the item name %.80q exceed %d bytes together; shorten one of them", name, keyAndNameBytes)
	}
}

func fetchItems(path, chain string) (items []Item, hasMore bool, err error) {
	var page struct {
		Items []struct {
			Name, Type, Text string
			JSON             json.RawMessage
			Base64           []byte
		}
		Next string
	}
	reply, err := get(path, chain)
	if err == nil {
		err = json.Unmarshal(reply.body, &page)
	}
	for _, entry := range page.Items {
		item := Item{entry.Name, entry.Type, entry.JSON}
		if entry.Base64 != nil {
			item.Content = entry.Base64
		} else if entry.JSON == nil {
			item.Content = []byte(entry.Text)
		}
		items = append(items, item)
	}
	return items, page.Next != "", err
}

func itemOf(name string, value any) Item {
	if data, isBinary := value.([]byte); isBinary {
		return Item{name, bytesType, append([]byte{}, data...)} // a copy, because the handler may change the data later
	}
	return Item{name, jsonType, encode(value)}
}

func isTooDeep(text []byte) bool {
	depth, isInString := 0, false
	for i := 0; i < len(text) && depth <= itemDepth; i++ {
		switch character := text[i]; {
		case character == '\\':
			i++
		case character == '"':
			isInString = !isInString
		case isInString:
		case character == '[' || character == '{':
			depth++
		case character == ']' || character == '}':
			depth--
		}
	}
	return depth > itemDepth
}

// postBodies encodes effects as a JSON array, or as several if they are too large for one call.
func postBodies(changes []Effect) (bodies [][]byte) {
	for _, effect := range changes {
		text, last := encode(effect), len(bodies)-1
		if last >= 0 && len(bodies[last])+len(text) < postBytes {
			bodies[last][len(bodies[last])-1] = ','
		} else {
			bodies, last = append(bodies, []byte("[")), last+1
		}
		bodies[last] = append(append(bodies[last], text...), ']')
	}
	return bodies
}

// splitItemChanges separates item changes from other effects. The order between the two groups makes no difference to ringside.
func splitItemChanges(effects []Effect) (items, others []Effect) {
	for _, effect := range effects {
		if effect["put"] != nil || effect["delete"] != nil || effect["delete_range"] != nil {
			items = append(items, effect)
		} else {
			others = append(others, effect)
		}
	}
	return items, others
}

func (t *Turn[V]) changeItems(effect Effect, size int) {
	t.lock.Lock()
	defer t.lock.Unlock()
	t.checkEffect()
	t.checkKeyed()
	if t.itemChanges == turnItemChanges || t.itemBytes+size > turnItemBytes {
		refuse("a turn can make %d item changes of %d bytes in total; send the rest to this key as a message", turnItemChanges, turnItemBytes)
	}
	t.itemChanges, t.itemBytes, t.Effects = t.itemChanges+1, t.itemBytes+size, append(t.Effects, effect)
	if !t.isServed {
		t.changeFakeItems(effect)
	}
}

// prepareItemRead sends ringside the item changes that are still buffered, so that the read sees them.
func (t *Turn[V]) prepareItemRead(key string) (chain string, isServed bool) {
	if !t.isServed {
		return "", false
	}
	checkKey(key)
	t.lock.Lock()
	defer t.lock.Unlock()
	if key != t.Key || t.itemChanges == 0 {
		return t.chain, true
	} else if t.hasLeft {
		refuse("the turn's item changes are being committed, so a read might miss them; read items before you write the response")
	}
	items, others := splitItemChanges(t.Effects)
	t.join(items)
	t.Effects = others
	return t.chain, true
}

func (t *Turn[V]) changeFakeItems(effect Effect) {
	if t.StoredItems == nil {
		t.StoredItems = map[string]map[string]any{}
	}
	if t.StoredItems[t.Key] == nil {
		t.StoredItems[t.Key] = map[string]any{}
	}
	items := t.StoredItems[t.Key]
	if name, ok := effect["put"].(string); ok {
		if items[name] = effect["json"]; effect["json"] == nil {
			items[name] = effect["base64"]
		}
	} else if name, ok := effect["delete"].(string); ok {
		delete(items, name)
	} else {
		bounds := effect["delete_range"].(map[string]string)
		deleted := Range{Prefix: bounds["prefix"], Start: bounds["start"], End: bounds["end"]}
		for name := range items {
			if deleted.contains(name) {
				delete(items, name)
			}
		}
	}
}

// fakeItems returns items of StoredItems, in no particular order.
func (t *Turn[V]) fakeItems(key string, selects func(name string) bool) []Item {
	t.lock.Lock()
	defer t.lock.Unlock()
	items := []Item{}
	for name, value := range t.StoredItems[key] {
		if selects(name) {
			items = append(items, itemOf(name, value))
		}
	}
	return items
}
