package ringside

import (
	"bytes"
	"errors"
	"io"
	"log"
	"net/http"
	"runtime/debug"
)

// Handle gives each request a turn. The response is held until the handler returns, flushes, or has written 32 KiB.
// An error until then is logged, gives 500, and stores nothing. A later one breaks the response off.
// A panic stores nothing either, and goes on to the server or to a middleware that recovers.
//
// ringside takes the response to a job, an alarm or a socket event as its acknowledgement. So that one is always held
// until the handler returns, and a panic gives 500 too, because a closed connection would look like a crash of the app.
func Handle[V any](handler func(*Turn[V], http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		t, earlier := &Turn[V]{isServed: true}, w.Header().Clone()
		held := &heldResponse{inner: w, turn: t}
		held.isEvent = r.Header.Get("Ringside-Message-Id")+r.Header.Get("Ringside-Alarm")+r.Header.Get("Ringside-Socket-Event") != ""
		hasReturned := false
		defer func() {
			if hasReturned {
				return
			} else if held.isEvent {
				log.Printf("ringside: %s %q: panic: %v\n%s", r.Method, r.URL.Path, recover(), debug.Stack())
				held.fail(earlier)
			} else if !t.hasChanges() {
				held.release() // nothing is at stake, so whoever recovers finds the response as the handler left it
			} else if !held.isReleased {
				replaceHeader(w.Header(), earlier)
			}
		}()
		err := try(func() {
			must(t.begin(r.Header))
			must(handler(t, held.withInterfaces(), r))
			if t.hasLateChange() {
				log.Printf("ringside: the key %q was changed after the response headers were sent; the change is not stored", t.Key)
				if held.isEvent { // its response is still held, and would acknowledge a change that is lost
					must(errors.New("change the turn before flushing the response"))
				} else if !held.isFlushed {
					must(errors.New("change the turn before writing a large response"))
				}
			}
			must(held.release())
		})
		if hasReturned = true; err != nil {
			log.Printf("ringside: %s %q: %v", r.Method, r.URL.Path, err)
			held.fail(earlier)
		}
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
		}
		text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err == nil && len(bytes.TrimSpace(text)) > 0 {
			err = decode(text, &body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return nil
		}
		return handler(t, body)
	})
}
