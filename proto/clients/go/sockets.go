package ringside

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"unicode/utf8"
)

// Attach sets the attachment of the event's socket, in "open" or "message": up to 1 KiB as JSON. nil deletes it.
func (t *Turn[V]) Attach(value any) {
	t.checkOpen()
	t.Attachment = encode(value)
}

// Broadcast sends to all sockets of this key if the turn is stored. The option {"except": ID} leaves one out.
// A string is text, a []byte is binary, and the rest becomes JSON.
// The option {"event": NAME} makes it a server-sent event with that name, for an EventSource.
func (t *Turn[V]) Broadcast(data any, options ...Options) {
	t.add(Effect{"broadcast": true}.with("broadcast", options).withFrame(data))
}

// Emit is like Broadcast, but sends to one socket. One that is gone is no error. An empty id panics.
func (t *Turn[V]) Emit(socket string, data any, options ...Options) {
	t.add(Effect{"socket": socketID(socket)}.with("socket", options).withFrame(data))
}

// BroadcastLive is like Broadcast, but sends at once, to the sockets of any key, and isn't undone if the turn fails.
// The error wraps ErrTurnAborted once the turn has ended.
func (t *Turn[V]) BroadcastLive(key string, data any, options ...Options) error {
	return try(func() { t.sendLive(key, Effect{"broadcast": true}.with("broadcast", options).withFrame(data)) })
}

// EmitLive is like BroadcastLive, but sends to one socket. One that is gone is no error.
func (t *Turn[V]) EmitLive(key, socket string, data any, options ...Options) error {
	err := try(func() { t.sendLive(key, Effect{"socket": socketID(socket)}.with("socket", options).withFrame(data)) })
	return except(err, "not_found")
}

func (t *Turn[V]) sendLive(key string, effect Effect) {
	checkKey(key)
	checkLossless(reflect.ValueOf(effect))
	effect.checkSize()
	if t.isServed {
		chain, header := "", http.Header{}
		if t.Key != "" && !t.lacksTurn { // lets ringside refuse the output of a turn that has ended
			chain, header = t.chain, fields{"Ringside-Live": "true"}.header()
		}
		must(retry(false, func() error { return effect.apply(key, chain, header) }))
		return
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	effect["key"] = key
	t.LiveEffects = append(t.LiveEffects, effect)
}

// Disconnect closes a socket of this key if the turn is stored. The normal code is 1000, and an app's own are 4000 to 4999.
// The reason has up to 123 bytes. An empty id, or a bad code or reason, fails the turn. Use TryDisconnect if they come from a user.
func (t *Turn[V]) Disconnect(socket string, code int, reason string) {
	t.add(Effect{"disconnect": socketID(socket)}.withClose(code, reason))
}

// TryDisconnect is like Disconnect, but returns an error for a bad argument, after which the turn can go on.
func (t *Turn[V]) TryDisconnect(socket string, code int, reason string) error {
	return try(func() { t.Disconnect(socket, code, reason) })
}

// DisconnectAll is like Disconnect, but closes all sockets of this key. The option {"except": ID} leaves one open.
func (t *Turn[V]) DisconnectAll(code int, reason string, options ...Options) {
	t.add(Effect{"disconnect": true}.withClose(code, reason).with("disconnect", options))
}

// TryDisconnectAll is like DisconnectAll, but returns an error for a bad argument, after which the turn can go on.
func (t *Turn[V]) TryDisconnectAll(code int, reason string, options ...Options) error {
	return try(func() { t.DisconnectAll(code, reason, options...) })
}

func (e Effect) withClose(code int, reason string) Effect {
	if !(1000 <= code && code <= 1003 || 1007 <= code && code <= 1014 || 3000 <= code && code <= 4999) {
		refuse("the close code must be 1000 to 1003, 1007 to 1014, or 3000 to 4999, not %d", code)
	} else if len(reason) > 123 || !utf8.ValidString(reason) {
		refuse("the reason must be at most 123 bytes of UTF-8, not %.130q", reason)
	}
	e["code"], e["reason"] = code, reason
	return e
}

// Sockets decodes the stored attachments of this key's sockets into a pointer to a map, by id.
// A socket is not listed in its own "open" and "close".
func (t *Turn[V]) Sockets(into any) error {
	found := map[string]any{}
	maps.Copy(found, t.Presence)
	// Without a key, the call would list the sockets of all keys.
	for path := pathOf("sockets", t.Key, ""); t.isServed && t.Key != "" && path != ""; {
		var page struct {
			Sockets []struct{ ID, State string }
			Next    string
		}
		if err := getJSON(path, t.chain, &page); err != nil {
			return err
		}
		for _, each := range page.Sockets {
			found[each.ID] = rawJSON(each.State)
		}
		path = page.Next
	}
	return decode(encode(found), into)
}

var lineBreak = regexp.MustCompile(`\r\n|\r|\n`)

func (e Effect) withFrame(data any) Effect {
	event := e["event"]
	if delete(e, "event"); event != nil && event != "" {
		name := fmt.Sprint(event)
		text, isText := data.(string)
		if _, isBinary := data.([]byte); isBinary || lineBreak.MatchString(name) {
			refuse("a named event needs text or JSON, and a name without a line break")
		} else if !isText {
			text = string(encode(data))
		}
		data, e["type"] = "event: "+name+"\ndata: "+lineBreak.ReplaceAllString(text, "\ndata: ")+"\n\n", "text/event-stream"
	}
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
		refuse("the socket id is missing")
	}
	return socket
}
