// Package ringside gives a net/http handler the state, items, jobs, streams and sockets of its key. README.md has the rules and examples.
package ringside

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"
)

const stateBytes = 4096 // the largest value that ringside accepts in a header

// A Turn is what one request reads and changes. A test makes one as a literal, and needs no daemon.
// Methods without an error result panic on data that would not survive as JSON, on a change after the response headers were sent,
// on one inside a step or beyond ringside's limits, and on an effect in a request that runs without a turn.
// Several goroutines may call its methods, but only one may use its fields, and only while no method is running.
type Turn[V any] struct {
	Key               string    // empty in a request without a key
	Sender, MessageID string    // of a message
	Attempt           int       // of a message, from 1
	ScheduledAt       time.Time // of a message: the time that it was scheduled for, which is the same in every attempt
	Value             *V        // up to 1 MiB as JSON; nil: the key has no value
	TTL               string    // the lifetime of the value: "30m"; SetTTL checks it
	Alarm             string    // "30s", a time of RFC 3339, or "off"; SetAlarm checks it
	Effects           []Effect  // the effects that have not gone to ringside yet; in a test, all of them
	Followed          *string   // the stream that was passed to Follow
	FollowedFrom      string    // the position that was passed to Follow, such as "last=20"

	Event      string          // of a socket: "open", "message", "close" or "resume"; empty in other requests
	Socket     string          // its id; empty in "resume"
	Attachment json.RawMessage // that socket's own value, which Attach sets; nil: it has none
	SocketTTL  string          // in "open" and "message": closes that socket after this time, such as "15m"
	CloseCode  int             // in "close"

	// In a test, these fields stand in for ringside. Handle doesn't use them.
	Streams     map[string][]any          // by "KEY/NAME": what Read returns and AppendLive extends
	Presence    map[string]any            // by socket id: what Sockets decodes
	OtherValues map[string]any            // by key: what Get decodes
	StoredItems map[string]map[string]any // by key and name: what Items and ItemsOf read, and Items changes
	Steps       map[string]any            // by name: the results that Step returns and records
	LiveEffects []Effect                  // what BroadcastLive and EmitLive have sent, each with its "key"
	// OnCall responds to Call. The body is nil if the call has none.
	OnCall func(key, path string, body json.RawMessage) (response any, err error)

	chain, stored, attached string
	original                json.RawMessage // the value as ringside sent it, which may have more than V can hold
	sent                    [5]string       // the result of snapshot when the head left
	isServed, hasLeft       bool
	lacksTurn               bool // ringside runs the request without a turn, as it does a long poll
	isCached                bool // the value came from the cache, so ringside doesn't know that the handler has seen it

	lock                   sync.Mutex
	hasJoined              bool  // some effects have already joined the turn through the API
	doomed                 error // an effect was refused or may be lost, so the turn must not commit
	itemChanges, itemBytes int
	stepNames              map[string]bool
	runningSteps           atomic.Int32
	usage                  map[*effectLimit]usage
}

func (t *Turn[V]) checkOpen() {
	if t.hasLeft {
		refuse("the response headers have been sent, so the turn can no longer be changed")
	} else if t.runningSteps.Load() > 0 && isInStep() {
		refuse("the turn cannot be changed inside a step, because a retry skips the step and would lose the change; " +
			"return the data from the step, and make the change afterwards")
	}
}

// Without a turn, an effect that went through the API would be committed at once, even if the handler then failed.
func (t *Turn[V]) checkEffect() {
	if t.checkOpen(); t.lacksTurn {
		refuse("this request runs without a turn, so it cannot have effects or change items; use Call or ringside.Send")
	}
}

func (t *Turn[V]) begin(header http.Header) (err error) {
	t.Key, _ = url.PathUnescape(header.Get("Ringside-Key"))
	t.Sender, _ = url.PathUnescape(header.Get("Ringside-Sender"))
	t.Attempt, _ = strconv.Atoi(header.Get("Ringside-Attempt"))
	t.ScheduledAt, _ = time.Parse(time.RFC3339, header.Get("Ringside-Scheduled-At"))
	t.MessageID, t.chain = header.Get("Ringside-Message-Id"), header.Get("Ringside-Call-Chain")
	t.lacksTurn = header.Get("Ringside-Turn") == "none"
	t.Socket, t.Event = header.Get("Ringside-Socket"), header.Get("Ringside-Socket-Event")
	t.CloseCode, _ = strconv.Atoi(header.Get("Ringside-Socket-Code"))
	t.Attachment = rawJSON(header.Get("Ringside-Socket-State"))
	t.stored, t.attached = "null", ascii(t.Attachment)
	if !utf8.ValidString(t.Key) || !utf8.ValidString(t.Sender) {
		return errors.New("the key is not valid UTF-8") // JSON would turn it into another key
	} else if header.Get("Ringside-State-Length") != "" {
		err = t.loadLargeValue(header.Get("Ringside-State-Version"))
	} else {
		t.original = rawJSON(header.Get("Ringside-State"))
	}
	if err == nil && t.original != nil {
		err = decode(t.original, &t.Value)
		t.stored = ascii(t.Value) // another writer's spelling of the same value is no change
	}
	return err
}

// loadLargeValue gets a value that didn't fit into the request's headers.
func (t *Turn[V]) loadLargeValue(version string) error {
	if t.original, t.isCached = largeValues.get(t.Key, version); t.isCached {
		return nil
	}
	reply, err := call("GET", pathOf("state", t.Key, ""), t.chain, nil, nil)
	if err != nil || len(reply.body) == 0 {
		return except(err, "no_state")
	}
	// The value may have changed since the request was sent, and must not be cached under the older version.
	if t.original = reply.body; reply.header.Get("ETag") == `"`+version+`"` {
		largeValues.put(t.Key, version, reply.body)
	}
	return nil
}

// snapshot returns the fields that a handler can assign. It is empty if they are not JSON.
func (t *Turn[V]) snapshot() (state [5]string) {
	try(func() { state = [5]string{ascii(t.Value), ascii(t.Attachment), t.TTL, t.Alarm, t.SocketTTL} })
	return state
}

func (t *Turn[V]) hasChanges() bool {
	return t.snapshot() != [5]string{t.stored, t.attached} || len(t.Effects) > 0 || t.hasJoined || t.Followed != nil
}

func (t *Turn[V]) hasLateChange() bool { return t.sent != [5]string{} && t.sent != t.snapshot() }

// finish makes the calls that must precede the response, and sets its headers.
func (t *Turn[V]) finish(status int, header http.Header) {
	t.lock.Lock()
	defer t.lock.Unlock()
	if t.hasLeft = true; status >= 500 {
		return
	}
	must(t.doomed)
	state, attached := ascii(t.Value), ascii(t.Attachment)
	t.sent = [5]string{state, attached, t.TTL, t.Alarm, t.SocketTTL}
	added := fields{"Ringside-State-TTL": t.TTL, "Ringside-Alarm": t.Alarm, "Ringside-Socket-TTL": t.SocketTTL}
	switch {
	case (attached != t.attached || t.SocketTTL != "") && t.Event != "open" && t.Event != "message":
		refuse("a socket's attachment and TTL can only be changed in an open or message event")
	case attached == t.attached:
	case attached == "null":
		header.Set("Ringside-Socket-State", "")
	default:
		added["Ringside-Socket-State"] = attached
	}
	if state != t.stored || t.TTL+t.Alarm != "" || len(t.Effects) > 0 || t.Followed != nil {
		t.checkKeyed()
	}
	switch {
	case state == t.stored:
	case state == "null" && t.isCached: // ringside refuses a header that replaces a value which the turn hasn't fetched
		must(change("DELETE", pathOf("state", t.Key, ""), t.chain, nil, nil))
		delete(added, "Ringside-State-TTL")
	case state == "null":
		header.Set("Ringside-State", "")
	default:
		if value := t.merged(); !t.isCached && len(value) <= stateBytes && len(ascii(value)) <= stateBytes {
			added["Ringside-State"] = ascii(value)
		} else {
			must(change("PUT", pathOf("state", t.Key, ""), t.chain, value, fields{"Ringside-State-TTL": t.TTL}.header()))
			delete(added, "Ringside-State-TTL")
		}
	}
	added["Ringside-Effects"] = t.effectsHeader()
	if t.Followed != nil {
		added["Ringside-Stream"] = t.streamHeader()
	}
	added.addTo(header)
}

// A failure is a panic of this package. Handle turns it into a 500, and lets the app's own panics pass.
type failure struct{ error }

func must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func refuse(format string, arguments ...any) { must(fmt.Errorf(format, arguments...)) }

func try(action func()) (err error) {
	defer func() {
		cause := recover()
		if own, ok := cause.(failure); ok {
			err = own.error
		} else if cause != nil {
			panic(cause)
		}
	}()
	action()
	return nil
}
