package ringside

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// An Error is ringside's refusal of a call. Its text is a code of config/guide/reference/errors.md.
type Error string

func (e Error) Error() string { return string(e) }

// ErrTurnAborted means that the turn was cancelled, has timed out or has ended. The handler should stop.
const ErrTurnAborted Error = "turn_aborted"

// A ResponseError is a response other than 2xx, from ringside or from the handler of a key that was called.
// It wraps its Code, so errors.Is(err, ringside.Error("stream_full")) works.
type ResponseError struct {
	Status int
	Code   Error  // empty if the response came from the app
	Detail string // ringside's description of what went wrong; empty if the response came from the app
	Body   []byte

	wasNotExecuted bool
	retryAfter     time.Duration
}

func (e *ResponseError) Error() string {
	return fmt.Sprintf("%s: %s", strings.TrimSpace(fmt.Sprint(e.Status, " ", e.Code)), bytes.TrimSpace(e.Body))
}

func (e *ResponseError) Unwrap() error {
	if e.Code == "" {
		return nil
	}
	return e.Code
}

func responseError(status int, reply response) *ResponseError {
	e := &ResponseError{Status: status, Code: Error(reply.header.Get("Ringside-Error")), Body: reply.body}
	if e.Code != "" {
		var problem struct{ Detail string }
		json.Unmarshal(reply.body, &problem) // the status and the code are still useful without a detail
		seconds, _ := strconv.Atoi(reply.header.Get("Retry-After"))
		e.Detail, e.retryAfter = problem.Detail, time.Duration(seconds)*time.Second
		e.wasNotExecuted = reply.header.Get("Ringside-Executed") == "no"
	}
	return e
}

func except(err error, accepted Error) error {
	if errors.Is(err, accepted) {
		return nil
	}
	return err
}

// The transport uses no proxy, and closes an idle connection before ringside does. ringside limits the time of each call.
var transport = &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: 2 * time.Second, DialContext: dial, DisableCompression: true}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	if _, path, ok := strings.Cut(os.Getenv("RINGSIDE_ADDR"), "unix://"); ok {
		network, address = "unix", path
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

var appToken = regexp.MustCompile(`(?m)^(?:app[ \t]+)?([^#\s]\S*)\s*$`)
var cachedToken atomic.Pointer[string]

func readToken() *string {
	token := ""
	tokens, _ := os.ReadFile(os.Getenv("RINGSIDE_API_TOKEN_FILE")) // ringside tells if a token is missing
	if match := appToken.FindSubmatch(tokens); match != nil {
		token = string(match[1])
	}
	cachedToken.Store(&token)
	return &token
}

type response struct {
	header http.Header
	body   []byte
}

func (r response) decode(into any) error {
	if into == nil || len(r.body) == 0 {
		return nil
	}
	return decode(r.body, into)
}

// call makes one call to ringside's API. A status other than 2xx is a *ResponseError.
func call(method, path, chain string, body []byte, header http.Header) (response, error) {
	token := cachedToken.Load()
	if token == nil {
		token = readToken()
	}
	reply, err := roundTrip(method, path, chain, *token, body, header)
	if errors.Is(err, Error("unauthorized")) || errors.Is(err, Error("forbidden")) {
		if rotated := readToken(); *rotated != *token {
			return roundTrip(method, path, chain, *rotated, body, header)
		}
	}
	return reply, err
}

func change(method, path, chain string, body []byte, header http.Header) error {
	_, err := call(method, path, chain, body, header)
	return err
}

func get(path, chain string) (response, error) {
	return callWithRetries("GET", path, chain, nil, nil, true)
}

func getJSON(path, chain string, into any) error {
	reply, err := get(path, chain)
	if err != nil {
		return err
	}
	return reply.decode(into)
}

var errNoAddress = errors.New("RINGSIDE_ADDR must be http://HOST:PORT or unix://PATH")

func roundTrip(method, path, chain, token string, body []byte, header http.Header) (response, error) {
	address := strings.TrimSuffix(os.Getenv("RINGSIDE_ADDR"), "/")
	if strings.HasPrefix(address, "unix://") {
		address = "http://localhost"
	} else if !strings.HasPrefix(address, "http://") {
		return response{}, errNoAddress
	}
	request, err := http.NewRequest(method, address+path, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	for name, texts := range header {
		request.Header[http.CanonicalHeaderKey(name)] = texts
	}
	fields{"Ringside-Call-Chain": chain, "Ringside-Token": token}.addTo(request.Header)
	received, err := transport.RoundTrip(request)
	if err != nil {
		return response{}, err
	}
	defer received.Body.Close()
	reply := response{header: received.Header}
	if reply.body, err = io.ReadAll(received.Body); received.StatusCode >= 300 {
		err = responseError(received.StatusCode, reply)
	}
	return reply, err
}

func callWithRetries(method, path, chain string, body []byte, header http.Header, isIdempotent bool) (reply response, err error) {
	err = retry(isIdempotent, func() (err error) {
		reply, err = call(method, path, chain, body, header)
		return err
	})
	return reply, err
}

const retryTime, firstBackoff, longestBackoff = 10 * time.Second, 50 * time.Millisecond, time.Second

// retry repeats a call after transient failures, with exponential backoff and jitter, for long enough that a key can fail over.
// A call that may have been executed is only retried if it is idempotent.
func retry(isIdempotent bool, attempt func() error) error {
	for deadline, backoff := time.Now().Add(retryTime), firstBackoff; ; backoff *= 2 {
		err := attempt()
		if err == nil || !isRetryable(err, isIdempotent) {
			return err
		} else if backoff > longestBackoff {
			backoff = longestBackoff
		}
		pause := backoff + time.Duration(rand.Int63n(int64(backoff/4)))
		var refusal *ResponseError
		if errors.As(err, &refusal) && refusal.retryAfter > pause {
			pause = refusal.retryAfter
		}
		if time.Until(deadline) < pause {
			return err
		}
		time.Sleep(pause)
	}
}

// A timeout is missing because it has used up the caller's time, and a deadlock because it lasts until the caller's turn ends.
var transientCodes = map[Error]bool{"app_down": true, "app_error": true, "circuit_open": true, "draining": true, "key_moved": true,
	"key_queue_full": true, "no_owner": true, "not_joined": true, "not_owner": true, "overloaded": true, "peer_unreachable": true,
	"state_not_stored": true, "state_unconfirmed": true, "store_unreachable": true}

func isRetryable(err error, isIdempotent bool) bool {
	if refusal, ok := errors.AsType[*ResponseError](err); ok {
		return transientCodes[refusal.Code] && (refusal.wasNotExecuted || isIdempotent)
	}
	return isIdempotent && err != errNoAddress || neverConnected(err)
}

// A Unix socket doesn't exist while ringside is down.
func neverConnected(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, os.ErrNotExist)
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

func (f fields) header() http.Header {
	header := http.Header{}
	f.addTo(header)
	return header
}

var validPath = regexp.MustCompile(`^/[!"$-~]*$`)

func checkPath(path string) {
	if !validPath.MatchString(path) {
		refuse("the path %q must begin with / and be percent-encoded", path)
	}
}

func checkKey(key string) {
	if key == "" { // without a key, many calls of the API refer to all keys
		refuse("the key is missing")
	}
}

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

func pathOf(api, key, name string) string {
	return strings.TrimSuffix("/v1/"+api+"/"+escape(key)+"/"+escape(name), "/")
}

// queryOf returns a query string for pairs of names and values. It leaves out the empty values.
func queryOf(pairs ...string) string {
	query, separator := "", "?"
	for ; len(pairs) > 0; pairs = pairs[2:] {
		if pairs[1] != "" {
			query, separator = query+separator+pairs[0]+"="+escape(pairs[1]), "&"
		}
	}
	return query
}
