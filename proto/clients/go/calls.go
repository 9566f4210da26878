package ringside

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// Call sends a request to another key's handler, waits for the response, and decodes its JSON into a pointer, unless that is nil.
// The path is percent-encoded, and a body other than nil becomes JSON. A status other than 2xx is a *ResponseError.
// The other key commits on its own, so its changes stay even if this turn fails.
//
// The options are "method" (POST by default), "timeout" for each attempt, "headers" as an http.Header, and "idempotency_key".
// Call retries ringside's transient errors if the request wasn't executed, is a GET or HEAD, or has an idempotency key.
// With {"idempotency_key": true}, it generates one.
func (t *Turn[V]) Call(key, path string, body, into any, options ...Options) error {
	return try(func() {
		checkKey(key)
		checkPath(path)
		method, header := requestOf(options)
		var text json.RawMessage
		if body != nil && (method == "GET" || method == "HEAD") {
			refuse("a %s request cannot have a body; pass nil", method)
		} else if body != nil {
			text = encode(body)
		}
		var reply response
		var err error
		if t.isServed {
			isIdempotent := method == "GET" || method == "HEAD" || header.Get("Idempotency-Key") != ""
			reply, err = callWithRetries(method, pathOf("route", key, "")+path, t.chain, text, header, isIdempotent)
		} else {
			reply, err = t.callFake(key, path, text)
		}
		must(err)
		if err := reply.decode(into); err != nil {
			refuse("the call of %q succeeded, but its response cannot be decoded: %w", key, err)
		}
	})
}

var validMethod = regexp.MustCompile(`^[A-Z]+$`)
var ownHeader = regexp.MustCompile(`(?i)^(connection|content-length|host|ringside-call-chain|ringside-token|transfer-encoding)$`)

func requestOf(options []Options) (method string, header http.Header) {
	given := Effect{"method": "POST", "headers": http.Header{}, "idempotency_key": false}.with("call", options)
	method, _ = given["method"].(string)
	extra, isHeader := given["headers"].(http.Header)
	if method = strings.ToUpper(method); !validMethod.MatchString(method) || !isHeader {
		refuse(`the option method must be a string such as "GET", and headers must be an http.Header`)
	}
	header = http.Header{}
	for name, texts := range extra {
		if ownHeader.MatchString(name) {
			refuse("the library sets the header %s; leave it out", name)
		}
		header[http.CanonicalHeaderKey(name)] = texts
	}
	if timeout, ok := given["timeout"]; ok {
		header.Set("Ringside-Timeout", fmt.Sprint(timeout))
	}
	if key, _ := given["idempotency_key"].(string); key != "" {
		header.Set("Idempotency-Key", key)
	} else if generates, isBool := given["idempotency_key"].(bool); !isBool {
		refuse("the option idempotency_key must be a string that isn't empty, or true to generate one")
	} else if generates {
		var random [16]byte
		_, err := rand.Read(random[:])
		must(err)
		header.Set("Idempotency-Key", hex.EncodeToString(random[:]))
	}
	return method, header
}

func (t *Turn[V]) callFake(key, path string, body json.RawMessage) (response, error) {
	if t.OnCall == nil {
		return response{}, fmt.Errorf("the handler calls %s of %q; set the turn's OnCall to respond to it", path, key)
	}
	result, err := t.OnCall(key, path, body)
	return response{body: encode(result)}, err
}

// Get decodes the stored value of another key into a pointer, and reports whether the key has one. It doesn't wait for that key's turn.
// The turn's own key gives Value.
func (t *Turn[V]) Get(key string, into any) (found bool, err error) {
	err = try(func() {
		checkKey(key)
		var reply response
		if key == t.Key {
			if t.Value != nil {
				reply.body = encode(t.Value)
			}
		} else if t.isServed {
			var err error
			if reply, err = get(pathOf("state", key, ""), t.chain); errors.Is(err, Error("no_state")) {
				return
			}
			must(err)
		} else if value := t.OtherValues[key]; value != nil {
			reply.body = encode(value)
		}
		found = len(reply.body) > 0
		must(reply.decode(into))
	})
	return found, err
}
