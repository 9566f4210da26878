// Package ringside gives a handler of net/http the state, messages, streams and sockets of its key. README.md has the rules and examples.
package ringside

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

const stateBytes, effectsBytes = 4096, 32768 // what ringside accepts in the headers of a response

// An Error is ringside's refusal of a call. Its text is a code of config/reference.md.
type Error string

func (e Error) Error() string { return string(e) }

// ErrTurnAborted means that the turn was cancelled, has timed out or has ended. The handler should stop.
const ErrTurnAborted Error = "turn_aborted"

// An Effect is an object of Ringside-Effects. Its member "json" is a json.RawMessage, and "base64" has the plain bytes.
type Effect map[string]any

// Options are further members of an effect, such as {"delay": "30s"}. README.md lists them. An unknown one panics.
type Options map[string]any

var optionHeaders = map[string]map[string]string{
	"send": {"name": "Ringside-Name", "delay": "Ringside-Delay", "every": "Ringside-Every", "cron": "Ringside-Cron",
		"timeout": "Ringside-Timeout", "max_attempts": "Ringside-Max-Attempts", "on_dead": "Ringside-On-Dead"},
	"append":    {"ttl": "Stream-TTL", "expires_at": "Stream-Expires-At", "retention": "Ringside-Retention"},
	"cancel":    {"receiver": "", "if_exists": ""},
	"broadcast": {"except": ""},
}

// A Turn is what one request reads and changes. A test makes one as a literal, and needs no daemon.
// Its methods panic if data cannot become JSON, and if they change the turn after the head of the response has left.
type Turn[V any] struct {
	Key               string           // empty in a request without a key
	Sender, MessageID string           // of a message
	Attempt           int              // of a message, from 1
	Value             *V               // up to 1 MiB as JSON; nil: the key has no value
	TTL               string           // the lifetime of the value: "30m"
	Alarm             string           // "30s", a time of RFC 3339, or "off"
	Effects           []Effect         // the effects so far
	Followed          *string          // the argument of Follow
	Streams           map[string][]any // only in tests, by "KEY/NAME": what Read and AppendLive use

	Event      string          // of a socket: "open", "message", "close" or "resume"; empty in other requests
	Socket     string          // its id; empty in "resume"
	Attachment json.RawMessage // that socket's own value, which Attach sets; nil: it has none
	CloseCode  int             // in "close"
	Presence   map[string]any  // only in tests: what Sockets decodes

	chain, stored, attached string
	sent                    [4]string // the value, the lifetime, the alarm and the attachment when the head left
	isServed, hasLeft       bool
}

// Send sends a message if the turn is stored. The path is percent-encoded. A body other than nil becomes JSON.
func (t *Turn[V]) Send(key, path string, body any, options ...Options) {
	t.add(message(key, path, body, options))
}

// Cancel cancels this key's messages with that name or id, if there are any. A running delivery is aborted.
// With the option {"if_exists": false}, a missing message fails the turn.
func (t *Turn[V]) Cancel(name string, options ...Options) {
	t.add(Effect{"cancel": name, "if_exists": true}.with("cancel", options))
}

// Append appends to a JSON stream of this key if the turn is stored. A slice is several entries, and nil is none.
func (t *Turn[V]) Append(stream string, data any, options ...Options) {
	if text := encode(data); hasEntries(text) {
		t.add(Effect{"append": stream, "json": text}.with("append", options))
	}
}

// Close ends a stream of this key if the turn is stored.
func (t *Turn[V]) Close(stream string) { t.add(Effect{"close": stream}) }

// Follow lets ringside serve a stream of this key in place of the body. The response to the GET must be 200 or 204.
func (t *Turn[V]) Follow(stream string) {
	t.checkOpen()
	t.Followed = &stream
}

// Attach sets the attachment of the event's socket, in "open" or "message": up to 1 KiB as JSON. nil deletes it.
func (t *Turn[V]) Attach(value any) {
	t.checkOpen()
	t.Attachment = encode(value)
}

// Broadcast sends to all sockets of this key if the turn is stored. The option {"except": ID} leaves one out.
// A string is text, a []byte is binary, and the rest becomes JSON.
func (t *Turn[V]) Broadcast(data any, options ...Options) {
	effect := Effect{"broadcast": true}.withFrame(data).with("broadcast", options)
	if effect["except"] == "" { // Socket is empty in "resume"
		delete(effect, "except")
	}
	t.add(effect)
}

// Emit is like Broadcast, but sends to one socket. One that is gone is no error. An empty id panics.
func (t *Turn[V]) Emit(socket string, data any) {
	t.add(Effect{"socket": socketID(socket)}.withFrame(data))
}

// Disconnect closes a socket of this key if the turn is stored. The normal code is 1000, and an app's own are 4000 to 4999.
// The reason has up to 123 bytes. An empty id panics.
func (t *Turn[V]) Disconnect(socket string, code int, reason string) {
	t.add(Effect{"disconnect": socketID(socket), "code": code, "reason": reason})
}

// Sockets decodes the stored attachments of this key's sockets into a pointer to a map, by id.
// A socket is not listed in its own "open" and "close".
func (t *Turn[V]) Sockets(into any) error {
	found := map[string]any{}
	for id, attachment := range t.Presence {
		found[id] = attachment
	}
	// Without a key, the call would list the sockets of all keys.
	for path := pathOf("sockets", t.Key, ""); t.isServed && t.Key != "" && path != ""; {
		var page struct {
			Sockets []struct{ ID, State string }
			Next    string
		}
		if err := call("GET", path, t.chain, nil, nil, &page); err != nil {
			return err
		}
		for _, each := range page.Sockets {
			found[each.ID] = rawJSON(each.State)
		}
		path = page.Next
	}
	return json.Unmarshal(encode(found), into)
}

// AppendLive appends at once, to a stream of any key. The error wraps ErrTurnAborted once the turn has ended.
func (t *Turn[V]) AppendLive(key, stream string, data any, options ...Options) error {
	text := encode(data)
	effect := Effect{"append": stream, "json": text}.with("append", options)
	if !hasEntries(text) {
		return nil
	} else if t.isServed {
		return effect.apply(key, t.chain, fields{"Ringside-Live": "true"})
	} else if text[0] != '[' {
		text = encode([]any{text})
	}
	if t.Streams == nil {
		t.Streams = map[string][]any{}
	}
	var entries []any
	err := json.Unmarshal(text, &entries)
	t.Streams[key+"/"+stream] = append(t.Streams[key+"/"+stream], entries...)
	return err
}

// Read decodes the last stored entries of a JSON stream into a pointer to a slice. 0 reads all. A missing stream is empty.
func (t *Turn[V]) Read(key, stream string, last int, into any) error {
	entries, query := append([]any{}, t.Streams[key+"/"+stream]...), "?offset=-1"
	if last > 0 {
		query = "?last=" + strconv.Itoa(last)
	}
	if t.isServed {
		if err := call("GET", pathOf("stream", key, stream)+query, t.chain, nil, nil, into); !errors.Is(err, Error("no_stream")) {
			return err
		}
	} else if last > 0 && last < len(entries) {
		entries = entries[len(entries)-last:]
	}
	return json.Unmarshal(encode(entries), into)
}

// Send stores a message outside any turn. It waits up to 10 seconds for a ringside that is starting.
func Send(key, path string, body any, options ...Options) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		err := message(key, path, body, options).apply("", "", fields{})
		if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, os.ErrNotExist) || time.Now().After(deadline) {
			return err
		}
	}
}

// Handle gives each request a turn. The response is held until the handler returns or flushes.
// An error or a panic until then is logged, gives 500, and stores nothing. A later one breaks the response off.
func Handle[V any](handler func(*Turn[V], http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		t := &Turn[V]{isServed: true}
		held := &heldResponse{ResponseWriter: w, finish: t.finish}
		defer func() {
			if cause := recover(); cause != nil {
				log.Printf("ringside: %s %q: %v", r.Method, r.URL.Path, cause)
				if _, isBug := cause.(runtime.Error); isBug {
					debug.PrintStack()
				}
				if held.isReleased {
					panic(http.ErrAbortHandler)
				}
				http.Error(w, "the handler has failed", http.StatusInternalServerError)
			}
		}()
		must(t.begin(r.Header))
		must(handler(t, held, r))
		if held.isReleased && held.status < 500 && t.sent != [4]string{ascii(t.Value), t.TTL, t.Alarm, ascii(t.Attachment)} {
			log.Printf("ringside: the key %q has changed after the head of the response; the change is not stored", t.Key)
		}
		held.release()
	}
}

// HandleJSON is Handle for a handler that takes a JSON body and responds with an empty 200, as that of a message does.
// An empty body gives the zero value. One that is malformed or exceeds 1 MiB gets 400. GET and HEAD get 405.
func HandleJSON[V, B any](handler func(*Turn[V], B) error) http.HandlerFunc {
	return Handle(func(t *Turn[V], w http.ResponseWriter, r *http.Request) error {
		var body B
		if r.Method == "GET" || r.Method == "HEAD" {
			w.Header().Set("Allow", "POST")
			w.WriteHeader(http.StatusMethodNotAllowed)
			return nil
		} else if err := json.NewDecoder(io.LimitReader(r.Body, 1<<20)).Decode(&body); err != nil && err != io.EOF {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return nil
		}
		return handler(t, body)
	})
}

func (t *Turn[V]) checkOpen() {
	if t.hasLeft {
		panic("the head of the response has left, so the turn cannot change")
	}
}

func (t *Turn[V]) add(effect Effect) {
	t.checkOpen()
	t.Effects = append(t.Effects, effect)
}

func (t *Turn[V]) begin(header http.Header) (err error) {
	t.Key, _ = url.PathUnescape(header.Get("Ringside-Key"))
	t.Sender, _ = url.PathUnescape(header.Get("Ringside-Sender"))
	t.Attempt, _ = strconv.Atoi(header.Get("Ringside-Attempt"))
	t.MessageID, t.chain = header.Get("Ringside-Message-Id"), header.Get("Ringside-Call-Chain")
	t.Socket, t.Event = header.Get("Ringside-Socket"), header.Get("Ringside-Socket-Event")
	t.CloseCode, _ = strconv.Atoi(header.Get("Ringside-Socket-Code"))
	t.Attachment = rawJSON(header.Get("Ringside-Socket-State"))
	t.attached = ascii(t.Attachment)
	if !utf8.ValidString(t.Key) || !utf8.ValidString(t.Sender) {
		return errors.New("a key is not UTF-8") // JSON would turn it into another key
	} else if header.Get("Ringside-State-Length") != "" {
		err = call("GET", pathOf("state", t.Key, ""), t.chain, nil, nil, &t.Value)
	} else if state := header.Get("Ringside-State"); state != "" {
		err = json.Unmarshal([]byte(state), &t.Value)
	}
	t.stored = ascii(t.Value) // another writer's spelling of the same value is no change
	return except(err, "no_state")
}

// finish makes the calls that must precede the response, and sets its headers.
func (t *Turn[V]) finish(status int, header http.Header) {
	if t.hasLeft = true; status >= 500 {
		return
	}
	state, added := ascii(t.Value), fields{"Ringside-State-TTL": t.TTL, "Ringside-Alarm": t.Alarm}
	attached := ascii(t.Attachment)
	t.sent = [4]string{state, t.TTL, t.Alarm, attached}
	switch {
	case attached == t.attached:
	case t.Event != "open" && t.Event != "message":
		panic("only the events open and message can change an attachment")
	case attached == "null":
		header.Set("Ringside-Socket-State", "")
	default:
		added["Ringside-Socket-State"] = attached
	}
	switch {
	case t.Key == "" && (state != t.stored || t.TTL+t.Alarm != "" || t.Effects != nil || t.Followed != nil):
		panic("the request has no Ringside-Key, so it cannot change a key")
	case state == t.stored:
	case state == "null":
		header.Set("Ringside-State", "")
	case len(state) <= stateBytes:
		added["Ringside-State"] = state
	default:
		must(call("PUT", pathOf("state", t.Key, ""), t.chain, encode(t.Value), fields{"Ringside-State-TTL": t.TTL}, nil))
		delete(added, "Ringside-State-TTL")
	}
	// ringside applies the header after the calls, so the header gets the last effects.
	rest := t.Effects
	for size := len(ascii(rest)); size > effectsBytes; rest = rest[1:] {
		must(rest[0].apply(t.Key, t.chain, fields{}))
		size -= len(ascii(rest[0])) + 1
	}
	if len(rest) > 0 {
		added["Ringside-Effects"] = ascii(rest)
	}
	if t.Followed != nil {
		header.Set("Ringside-Stream", "/") // stays for the key's own stream, whose name is empty
		added["Ringside-Stream"] = escape(*t.Followed)
	}
	added.addTo(header)
}

type heldResponse struct {
	http.ResponseWriter
	finish     func(int, http.Header)
	status     int
	body       bytes.Buffer
	isReleased bool
}

func (h *heldResponse) WriteHeader(status int) {
	if h.status < 200 {
		h.status = status
	}
}

func (h *heldResponse) Write(data []byte) (int, error) {
	if h.isReleased {
		return h.ResponseWriter.Write(data)
	}
	return h.body.Write(data)
}

func (h *heldResponse) Flush() {
	h.release()
	if flusher, ok := h.ResponseWriter.(http.Flusher); ok {
		flusher.Flush()
	}
}

func (h *heldResponse) release() {
	if !h.isReleased {
		h.WriteHeader(http.StatusOK)
		h.finish(h.status, h.Header())
		h.isReleased = true
		h.ResponseWriter.WriteHeader(h.status)
		h.body.WriteTo(h.ResponseWriter)
	}
}

var validPath = regexp.MustCompile(`^/[!"$-~]*$`)

func message(key, path string, body any, options []Options) Effect {
	if !validPath.MatchString(path) {
		panic(fmt.Sprintf("the path %q must begin with / and be percent-encoded", path))
	}
	effect := Effect{"send": key, "path": path}.with("send", options)
	if body != nil {
		effect["json"] = encode(body)
	}
	return effect
}

func (e Effect) with(kind string, options []Options) Effect {
	for _, each := range options {
		for name, option := range each {
			if _, isKnown := optionHeaders[kind][name]; !isKnown {
				panic("unknown option: " + name)
			} else if duration, ok := option.(time.Duration); ok {
				option = duration.String() // JSON would have nanoseconds
			}
			e[name] = option
		}
	}
	return e
}

func (e Effect) withFrame(data any) Effect {
	switch data := data.(type) {
	case string:
		e["text"] = data
	case []byte:
		e["base64"] = append([]byte{}, data...) // a copy, because the handler may change the data later
	default:
		e["json"] = encode(data)
	}
	return e
}

func socketID(socket string) string {
	if socket == "" { // a call of the API without an id would reach all sockets
		panic("the id of the socket is empty")
	}
	return socket
}

// apply makes the call of the API that equals the effect.
func (e Effect) apply(key, chain string, header fields) error {
	for member, option := range e {
		if name := optionHeaders["send"][member] + optionHeaders["append"][member]; name != "" {
			header[name] = fmt.Sprint(option)
		}
	}
	body, _ := e["json"].(json.RawMessage)
	if text, ok := e["text"].(string); ok {
		body, header["Content-Type"] = []byte(text), "text/plain"
	} else if data, ok := e["base64"].([]byte); ok {
		body, header["Content-Type"] = data, "application/octet-stream"
	}
	if receiver, ok := e["send"].(string); ok {
		return call("POST", pathOf("send", receiver, "")+e["path"].(string), chain, body, header, nil)
	} else if stream, ok := e["append"].(string); ok {
		return call("POST", pathOf("stream", key, stream), chain, body, header, nil)
	} else if stream, ok := e["close"].(string); ok {
		return call("POST", pathOf("stream", key, stream), chain, nil, fields{"Stream-Closed": "true", "Content-Type": "application/json"}, nil)
	} else if socket, ok := e["socket"].(string); ok || e["broadcast"] == true {
		path := pathOf("sockets", key, socket)
		if other, ok := e["except"].(string); ok {
			path += "?except=" + escape(other)
		}
		return call("POST", path, chain, body, header, nil)
	} else if socket, ok := e["disconnect"].(string); ok {
		query := fmt.Sprintf("?code=%d", e["code"])
		if reason := e["reason"].(string); reason != "" {
			query += "&reason=" + escape(reason)
		}
		return call("DELETE", pathOf("sockets", key, socket)+query, chain, nil, nil, nil)
	}
	path := pathOf("messages", key, e["cancel"].(string))
	if receiver, ok := e["receiver"].(string); ok {
		path += "?receiver=" + escape(receiver)
	}
	err := call("DELETE", path, chain, nil, nil, nil)
	if e["if_exists"] == true {
		return except(err, "not_found")
	}
	return err
}

// The transport uses no proxy, and closes an idle connection before ringside does. ringside limits the time of each call.
var transport = &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: 2 * time.Second, DialContext: dial}
var appToken = regexp.MustCompile(`(?m)^(?:app[ \t]+)?([^#\s]\S*)\s*$`)

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	if _, path, ok := strings.Cut(os.Getenv("RINGSIDE_ADDR"), "unix://"); ok {
		network, address = "unix", path
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func call(method, path, chain string, body []byte, header fields, into any) error {
	address := strings.TrimSuffix(os.Getenv("RINGSIDE_ADDR"), "/")
	if strings.HasPrefix(address, "unix://") {
		address = "http://localhost"
	} else if !strings.HasPrefix(address, "http://") {
		return errors.New("RINGSIDE_ADDR must be http://HOST:PORT or unix://PATH")
	}
	request, err := http.NewRequest(method, address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	fields{"Ringside-Call-Chain": chain}.addTo(request.Header)
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	header.addTo(request.Header)
	tokens, _ := os.ReadFile(os.Getenv("RINGSIDE_API_TOKEN_FILE")) // ringside tells if a token is missing
	if token := appToken.FindSubmatch(tokens); token != nil {
		request.Header.Set("Ringside-Token", string(token[1]))
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		err = fmt.Errorf("%d %w: %s", response.StatusCode, Error(response.Header.Get("Ringside-Error")), data)
	} else if err == nil && into != nil && len(data) > 0 {
		err = json.Unmarshal(data, into)
	}
	return err
}

// fields are headers. The empty ones are not sent.
type fields map[string]string

func (f fields) addTo(header http.Header) {
	for name, text := range f {
		if text != "" {
			header.Set(name, text)
		}
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func except(err error, accepted Error) error {
	if errors.Is(err, accepted) {
		return nil
	}
	return err
}

func encode(value any) json.RawMessage {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // would count six bytes for each < toward the limits
	must(encoder.Encode(value))
	return bytes.TrimSpace(text.Bytes())
}

func ascii(value any) string {
	var text strings.Builder
	for _, unit := range utf16.Encode(bytes.Runes(encode(value))) {
		if unit <= '~' {
			text.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&text, `\u%04x`, unit)
		}
	}
	return text.String()
}

func rawJSON(text string) json.RawMessage {
	if text == "" {
		return nil
	}
	return json.RawMessage(text)
}

func hasEntries(text []byte) bool { return string(text) != "[]" && string(text) != "null" }

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func pathOf(api, key, name string) string {
	return strings.TrimSuffix("/v1/"+api+"/"+escape(key)+"/"+escape(name), "/")
}
