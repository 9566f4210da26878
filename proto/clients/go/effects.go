package ringside

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const effectsBytes = 32768 // the most that ringside accepts in Ringside-Effects

// An Effect is an object of Ringside-Effects. Its member "json" is a json.RawMessage, and "base64" has the plain bytes.
type Effect map[string]any

// Options are further members of an effect, such as {"delay": "30s"}. README.md lists them. An unknown one panics.
type Options map[string]any

var optionHeaders = map[string]map[string]string{
	"send": {"name": "Ringside-Name", "delay": "Ringside-Delay", "every": "Ringside-Every", "cron": "Ringside-Cron",
		"timeout": "Ringside-Timeout", "max_attempts": "Ringside-Max-Attempts", "on_dead": "Ringside-On-Dead",
		"queue": "Ringside-Queue", "deadline": "Ringside-Job-Deadline"},
	"append":     {"ttl": "Stream-TTL", "expires_at": "Stream-Expires-At", "retention": "Ringside-Retention"},
	"cancel":     {"receiver": "", "if_exists": ""},
	"broadcast":  {"except": "", "event": ""},
	"socket":     {"event": ""},
	"follow":     {"offset": "", "last": ""},
	"call":       {"method": "", "timeout": "", "idempotency_key": "", "headers": ""},
	"disconnect": {"except": ""},
}

func (e Effect) with(kind string, options []Options) Effect {
	for _, each := range options {
		for name, option := range each {
			if _, isKnown := optionHeaders[kind][name]; !isKnown {
				refuse("unknown option: %s", name)
			} else if duration, ok := option.(time.Duration); ok {
				option = duration.String() // JSON would have nanoseconds
			} else if moment, ok := option.(time.Time); ok {
				option = moment.Format(time.RFC3339Nano)
			}
			if e[name] = option; name == "except" && option == "" { // Socket is empty in "resume"
				delete(e, name)
			}
		}
	}
	return e
}

// An effectLimit has ringside's fixed limits for one kind of effect.
type effectLimit struct {
	what                            string
	eachBytes, turnCount, turnBytes int
}

var socketLimit = &effectLimit{"socket message", 1 << 20, math.MaxInt, 8 << 20}
var effectLimits = map[string]*effectLimit{
	"send": {"job", 256 << 10, 10000, 32 << 20}, "append": {"stream append", 2 << 20, 1000, 8 << 20},
	"broadcast": socketLimit, "socket": socketLimit,
}

type usage struct{ count, bytes int }

// checkSize returns the limit that applies to the effect, or nil, and the size of its data. It panics if that is too large.
func (e Effect) checkSize() (*effectLimit, int) {
	encoded, _ := e["json"].(json.RawMessage)
	text, _ := e["text"].(string)
	data, _ := e["base64"].([]byte)
	size := len(encoded) + len(text) + len(data)
	for kind, limit := range effectLimits {
		if e[kind] == nil {
			continue
		} else if size > limit.eachBytes {
			refuse("a %s has %d bytes, but the limit is %d; split it, or store the data in items", limit.what, size, limit.eachBytes)
		}
		return limit, size
	}
	return nil, 0
}

// add buffers an effect for the response. If ringside might refuse its options, it goes through the API instead,
// so that the handler learns of the mistake while it can still react.
func (t *Turn[V]) add(effect Effect) {
	t.lock.Lock()
	defer t.lock.Unlock()
	t.checkEffect()
	checkLossless(reflect.ValueOf(effect))
	limit, size := effect.checkSize()
	used := usage{t.usage[limit].count + 1, t.usage[limit].bytes + size}
	if limit != nil && used.count > limit.turnCount {
		refuse("a turn can have at most %d %ss; leave the rest to a later turn", limit.turnCount, limit.what)
	} else if limit != nil && used.bytes > limit.turnBytes {
		refuse("a turn's %ss can have at most %d bytes in total; leave the rest to a later turn", limit.what, limit.turnBytes)
	}
	if effect.hasDoubtfulOption() && t.isServed {
		t.addByCall(effect)
	} else {
		t.Effects = append(t.Effects, effect)
	}
	if t.usage == nil {
		t.usage = map[*effectLimit]usage{}
	}
	t.usage[limit] = used
}

// addByCall makes an effect join the turn through the API. The caller holds the lock.
func (t *Turn[V]) addByCall(effect Effect) {
	t.checkKeyed()
	t.join(t.Effects) // ringside applies calls before the header, so the earlier effects have to go first
	t.Effects = nil
	err := effect.apply(t.Key, t.chain, http.Header{})
	var refusal *ResponseError
	if err == nil {
		t.hasJoined = true
	} else if !errors.As(err, &refusal) || !refusal.wasNotExecuted {
		t.doomed = err // the effect may have joined the turn, although the handler is told that it failed
	}
	must(err)
}

func (t *Turn[V]) checkKeyed() {
	if t.isServed && t.Key == "" {
		refuse("the request has no Ringside-Key, so it cannot change a key")
	}
}

// join sends buffered effects through the API, where they become part of the turn. The caller holds the lock.
// The handler believes that they were accepted, so a failure dooms the turn even if the handler ignores the error.
func (t *Turn[V]) join(effects []Effect) {
	items, others := splitItemChanges(effects)
	for _, body := range postBodies(items) {
		if t.doomed == nil {
			t.doomed = change("POST", pathOf("items", t.Key, ""), t.chain, body, nil)
		}
	}
	for _, body := range postBodies(others) {
		if t.doomed == nil {
			t.doomed = change("POST", "/v1/effects", t.chain, body, nil)
		}
	}
	t.hasJoined = t.hasJoined || len(effects) > 0
	if t.doomed != nil {
		refuse("an earlier effect has failed, so the turn cannot be stored: %w", t.doomed)
	}
}

// effectsHeader returns the text of Ringside-Effects, after sending whatever doesn't fit into it through the API.
func (t *Turn[V]) effectsHeader() string {
	if len(t.Effects) == 0 {
		return ""
	} else if text := ascii(t.Effects); len(text) <= effectsBytes {
		return text
	}
	// The item changes go through the API. The other effects only do if they still don't fit.
	items, others := splitItemChanges(t.Effects)
	if text := ascii(others); len(others) > 0 && len(text) <= effectsBytes {
		t.join(items)
		t.Effects = others
		return text
	}
	t.join(t.Effects)
	t.Effects = nil
	return ""
}

// These match only text that ringside is sure to accept. It accepts much more, but only ringside can tell what.
var (
	plainDuration = regexp.MustCompile(`^(\d{1,4}d|(\d{1,5}(\.\d{1,9})?(h|m|s|ms)){1,4})$`)
	plainSize     = regexp.MustCompile(`^[1-9]\d{0,3}[KMG]iB$`)
	plainQueue    = regexp.MustCompile(`^[!-)+-~]{1,128}$`)
)

// hasDoubtfulOption reports whether ringside might refuse an option of a message or an append. It panics for one that no header can carry.
func (e Effect) hasDoubtfulOption() (isDoubtful bool) {
	for name, option := range e {
		if optionHeaders["send"][name]+optionHeaders["append"][name] == "" {
			continue
		}
		text := fmt.Sprint(option)
		if option == nil || !isHeaderText(text) {
			refuse("the option %s must be text without control characters, not %q", name, text)
		}
		isPlain := false
		switch name {
		case "delay":
			isPlain = isPlainDuration(text, 0)
		case "every", "timeout", "ttl", "deadline":
			isPlain = isPlainDuration(text, 100*time.Millisecond) // the shortest interval of a recurring message
		case "retention":
			isPlain = isPlainDuration(text, time.Millisecond) || plainSize.MatchString(text)
		case "name":
			isPlain = text != "" && text != "alarm" && len(text) <= 256
		case "queue":
			isPlain = plainQueue.MatchString(text) && !strings.HasPrefix(text, "ringside:")
		case "max_attempts", "on_dead": // these come from the programmer
			isPlain = true
		}
		isDoubtful = isDoubtful || !isPlain
	}
	return isDoubtful
}

func isPlainDuration(text string, least time.Duration) bool {
	if !plainDuration.MatchString(text) {
		return false
	} else if days, err := strconv.Atoi(strings.TrimSuffix(text, "d")); err == nil {
		return time.Duration(days)*24*time.Hour >= least
	}
	duration, err := time.ParseDuration(text)
	return err == nil && duration >= least
}

func isHeaderText(text string) bool {
	return strings.IndexFunc(text, func(character rune) bool { return character < ' ' || character == 0x7f }) < 0
}

// apply makes the API call that is equivalent to a job, an append or a socket message.
func (e Effect) apply(key, chain string, header http.Header) error {
	for member, option := range e {
		if name := optionHeaders["send"][member] + optionHeaders["append"][member]; name != "" {
			header.Set(name, fmt.Sprint(option)) // even an empty one, which ringside must see to refuse it
		}
	}
	body, _ := e["json"].(json.RawMessage)
	if text, ok := e["text"].(string); ok {
		body = []byte(text)
		header.Set("Content-Type", "text/plain")
		if kind, ok := e["type"].(string); ok {
			header.Set("Content-Type", kind)
		}
	} else if data, ok := e["base64"].([]byte); ok {
		body = data
		header.Set("Content-Type", "application/octet-stream")
	}
	if receiver, ok := e["send"].(string); ok {
		return change("POST", pathOf("send", receiver, "")+e["path"].(string), chain, body, header)
	} else if stream, ok := e["append"].(string); ok {
		return change("POST", pathOf("stream", key, stream), chain, body, header)
	}
	socket, _ := e["socket"].(string)
	path := pathOf("sockets", key, socket)
	if other, ok := e["except"].(string); ok {
		path += "?except=" + escape(other)
	}
	return change("POST", path, chain, body, header)
}
