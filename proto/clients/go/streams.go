package ringside

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// Append appends to a JSON stream of this key if the turn is stored. A slice is several entries, and nil is none.
// A bad option fails the turn. Use TryAppend if the options come from a user.
func (t *Turn[V]) Append(stream string, data any, options ...Options) {
	must(t.TryAppend(stream, data, options...))
}

// TryAppend is like Append, but returns an error for bad data or a bad option, after which the turn can go on.
func (t *Turn[V]) TryAppend(stream string, data any, options ...Options) error {
	return try(func() {
		if text := encode(data); hasEntries(text) {
			t.add(Effect{"append": stream, "json": text}.with("append", options))
		}
	})
}

// Close ends a stream of this key if the turn is stored.
func (t *Turn[V]) Close(stream string) { t.add(Effect{"close": stream}) }

var validPosition = regexp.MustCompile(`^(last=\d+|offset=[\w.~-]+)$`)

// Follow lets ringside serve a stream of this key to a socket that opens, or in place of the body of a GET that responds with 200 or 204.
// The option {"last": 20}, {"offset": OFFSET} or {"offset": "now"} chooses where the client starts.
// A position in the client's own request wins, so that it can resume after a reconnect.
func (t *Turn[V]) Follow(stream string, options ...Options) {
	t.checkOpen()
	position := ""
	for name, option := range (Effect{}).with("follow", options) {
		if position != "" {
			refuse("pass either offset or last to Follow, not both")
		} else if position = fmt.Sprintf("%s=%v", name, option); !validPosition.MatchString(position) {
			refuse("cannot follow a stream from %q; pass a count as last, or an offset that ringside has returned", position)
		}
	}
	if position == "last=0" {
		position = "offset=now"
	}
	t.Followed, t.FollowedFrom = &stream, position
}

func (t *Turn[V]) streamHeader() string {
	name := escape(*t.Followed)
	if name == "" {
		name = "/" // the key's default stream
	}
	if t.FollowedFrom == "" {
		return name
	}
	return name + "; " + t.FollowedFrom
}

// AppendLive appends at once, to a stream of any key. The error wraps ErrTurnAborted once the turn has ended.
func (t *Turn[V]) AppendLive(key, stream string, data any, options ...Options) error {
	text := encode(data)
	effect := Effect{"append": stream, "json": text}.with("append", options)
	if !hasEntries(text) {
		return nil
	} else if err := try(func() { effect.checkSize() }); err != nil {
		return err
	} else if t.isServed {
		return effect.apply(key, t.chain, fields{"Ringside-Live": "true"}.header())
	} else if text[0] != '[' {
		text = encode([]any{text})
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	if t.Streams == nil {
		t.Streams = map[string][]any{}
	}
	var entries []any
	err := decode(text, &entries)
	t.Streams[key+"/"+stream] = append(t.Streams[key+"/"+stream], entries...)
	return err
}

// Read decodes the last stored entries of a JSON stream into a pointer to a slice. 0 reads all. A missing stream is empty.
func (t *Turn[V]) Read(key, stream string, last int, into any) error {
	_, err := t.read(key, stream, "", last, into)
	return err
}

// ReadPage pages backwards through a JSON stream. It is like Read, but returns the last entries before an offset,
// or before the stream's end if the offset is empty. Pass the returned offset to get the next older page.
// An empty page means that you have reached the beginning.
func (t *Turn[V]) ReadPage(key, stream, before string, last int, into any) (start string, err error) {
	if last < 1 {
		return "", fmt.Errorf("a page must have at least 1 entry, not %d", last)
	}
	return t.read(key, stream, before, last, into)
}

func (t *Turn[V]) read(key, stream, before string, last int, into any) (start string, err error) {
	if !t.isServed {
		return t.readFake(key, stream, before, last, into)
	}
	query := "?offset=-1"
	if last > 0 {
		query = queryOf("last", strconv.Itoa(last), "before", before)
	}
	reply, err := get(pathOf("stream", key, stream)+query, t.chain)
	if errors.Is(err, Error("no_stream")) {
		return before, decode([]byte("[]"), into)
	} else if err != nil {
		return "", err
	}
	return reply.header.Get("Stream-Start-Offset"), reply.decode(into)
}

// readFake uses the index of an entry as its offset.
func (t *Turn[V]) readFake(key, stream, before string, last int, into any) (string, error) {
	t.lock.Lock()
	defer t.lock.Unlock()
	entries, start := append([]any{}, t.Streams[key+"/"+stream]...), 0
	if before != "" {
		end, err := strconv.Atoi(before)
		if err != nil || end < 0 || end > len(entries) {
			return "", fmt.Errorf("%w: %q is not an offset that ReadPage has returned", Error("bad_offset"), before)
		}
		entries = entries[:end]
	}
	if last > 0 && last < len(entries) {
		start = len(entries) - last
	}
	return strconv.Itoa(start), decode(encode(entries[start:]), into)
}

func hasEntries(text []byte) bool { return string(text) != "[]" && string(text) != "null" }
