package ringside

import (
	"net/http"
	"time"
)

// Send sends a message if the turn is stored. The path is percent-encoded. A body other than nil becomes JSON.
// A bad option fails the turn. Use TrySend if the options come from a user or a model.
func (t *Turn[V]) Send(key, path string, body any, options ...Options) {
	must(t.TrySend(key, path, body, options...))
}

// TrySend is like Send, but returns an error for bad data or a bad option, after which the turn can go on.
// For a mistyped cron expression, time zone, duration or time, that is a *ResponseError whose Detail says what is wrong.
// The Turn of a test accepts any such text, because only ringside can parse it.
func (t *Turn[V]) TrySend(key, path string, body any, options ...Options) error {
	return try(func() { t.add(message(key, path, body, options)) })
}

// Cancel cancels this key's messages with that name or id, if there are any. A running delivery is aborted.
// With the option {"if_exists": false}, a missing message fails the turn.
func (t *Turn[V]) Cancel(name string, options ...Options) {
	t.add(Effect{"cancel": name, "if_exists": true}.with("cancel", options))
}

// Send stores a message outside any turn. It waits up to 10 seconds for a ringside that is starting.
func Send(key, path string, body any, options ...Options) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		err := message(key, path, body, options).apply("", "", http.Header{})
		if !neverConnected(err) || time.Now().After(deadline) {
			return err
		}
	}
}

func message(key, path string, body any, options []Options) Effect {
	checkPath(path)
	effect := Effect{"send": key, "path": path}.with("send", options)
	if body != nil {
		effect["json"] = encode(body)
	}
	return effect
}
