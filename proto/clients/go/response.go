package ringside

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
)

// Handle buffers this much of a client's response before it starts to stream, and at most that much of an event's.
const bufferBytes, heldBytes = 32 << 10, 16 << 20

// A heldResponse records a handler's output, and replays it once the turn's headers are known.
type heldResponse struct {
	inner http.ResponseWriter
	turn  interface {
		finish(int, http.Header)
		hasChanges() bool
	}
	status, size                   int
	head                           http.Header // the headers at the first write; net/http ignores later ones, except trailers
	added                          http.Header // the turn's headers, once it is finished
	output                         []func()
	err                            error // why the turn cannot be stored
	isEvent, isFlushed, isReleased bool
}

type flusher struct{ *heldResponse }
type hijacker struct{ *heldResponse }

// withInterfaces offers Flush and Hijack only if the server does, because handlers decide what to do by testing for them.
// Hijack also counts behind Unwrap, or a ResponseController would go past us to find it.
func (h *heldResponse) withInterfaces() http.ResponseWriter {
	_, canFlush := h.inner.(http.Flusher)
	_, canHijack := find[http.Hijacker](h.inner)
	switch {
	case canFlush && canHijack:
		return struct {
			*heldResponse
			http.Flusher
			http.Hijacker
		}{h, flusher{h}, hijacker{h}}
	case canFlush:
		return flusher{h}
	case canHijack:
		return hijacker{h}
	}
	return h
}

// find looks for an optional interface as http.ResponseController does, but without calling it.
func find[T any](w http.ResponseWriter) (T, bool) {
	found, ok := w.(T)
	if wrapper, isWrapper := w.(interface{ Unwrap() http.ResponseWriter }); !ok && isWrapper {
		return find[T](wrapper.Unwrap())
	}
	return found, ok
}

func (h *heldResponse) Unwrap() http.ResponseWriter { return h.inner }
func (h *heldResponse) Header() http.Header         { return h.inner.Header() }

func (h *heldResponse) WriteHeader(status int) {
	if isInterim := status/100 == 1 && status != http.StatusSwitchingProtocols; h.isReleased || isInterim && h.status == 0 {
		h.inner.WriteHeader(status)
		return
	}
	h.start(status)
	h.output = append(h.output, func() { h.inner.WriteHeader(status) })
}

func (h *heldResponse) Write(data []byte) (int, error) {
	h.start(http.StatusOK)
	if h.size += len(data); h.size > bufferBytes && !h.isEvent {
		h.release()
	} else if h.size > heldBytes {
		h.err = fmt.Errorf("the response to a job, an alarm or a socket event exceeds %d bytes", heldBytes)
	}
	switch {
	case h.err != nil:
		return 0, h.err
	case h.isReleased:
		return h.inner.Write(data)
	case len(data) > 0 && (h.status == http.StatusNoContent || h.status == http.StatusNotModified):
		return 0, http.ErrBodyNotAllowed
	}
	data = append([]byte{}, data...)
	h.output = append(h.output, func() { h.inner.Write(data) })
	return len(data), nil
}

// ReadFrom lets the server use sendfile for all but the beginning of a file.
func (h *heldResponse) ReadFrom(source io.Reader) (size int64, err error) {
	plain := struct{ io.Writer }{h}
	direct, ok := h.inner.(io.ReaderFrom)
	if !ok || h.isEvent {
		return io.Copy(plain, source)
	} else if !h.isReleased {
		if size, err = io.Copy(plain, io.LimitReader(source, bufferBytes+1)); err != nil || !h.isReleased {
			return size, err
		}
	}
	rest, err := direct.ReadFrom(source)
	return size + rest, err
}

func (f flusher) Flush() { f.FlushError() }

// FlushError is what a ResponseController calls.
func (h *heldResponse) FlushError() error {
	_, canReport := find[interface{ FlushError() error }](h.inner)
	_, canFlush := find[http.Flusher](h.inner)
	if !canReport && !canFlush {
		return http.ErrNotSupported
	}
	flush := http.NewResponseController(h.inner).Flush
	h.start(http.StatusOK)
	if h.isFlushed = true; h.isEvent && !h.isReleased {
		h.output = append(h.output, func() { flush() })
		return h.finish()
	} else if err := h.release(); err != nil {
		return err
	}
	return flush()
}

func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if h.status == 0 && h.turn.hasChanges() {
		h.err = errors.New("the turn's changes are sent with the response headers; call WriteHeader before Hijack")
	}
	if err := h.release(); err != nil {
		return nil, nil, err
	}
	h.isFlushed = true
	return http.NewResponseController(h.inner).Hijack()
}

func (h *heldResponse) Push(target string, options *http.PushOptions) error {
	if inner, ok := find[http.Pusher](h.inner); ok {
		return inner.Push(target, options)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated, but Gin's Stream still requires it.
func (h *heldResponse) CloseNotify() <-chan bool {
	if inner, ok := find[http.CloseNotifier](h.inner); ok {
		return inner.CloseNotify()
	}
	return nil
}

func (h *heldResponse) start(status int) {
	if h.status == 0 {
		h.status, h.head = status, h.Header().Clone()
	}
}

// finish never panics, because Write and Flush may run in a goroutine that nobody recovers, as in a ReverseProxy.
func (h *heldResponse) finish() error {
	if h.added == nil && h.err == nil {
		h.added = http.Header{}
		h.err = try(func() { h.turn.finish(h.status, h.added) })
	}
	return h.err
}

func (h *heldResponse) release() error {
	if h.isReleased || h.finish() != nil {
		return h.err
	}
	h.isReleased = true
	header, latest := h.Header(), h.Header().Clone()
	if h.head == nil {
		h.head = latest
	}
	// The output is replayed with the headers that it had. Then the later ones return, because trailers are among them.
	for _, version := range []http.Header{h.head, latest} {
		replaceHeader(header, version)
		for name, texts := range h.added {
			if name == "Ringside-Effects" {
				texts = append(header[name], texts...)
			}
			header[name] = texts
		}
		for _, write := range h.output {
			write()
		}
		h.output = nil
	}
	return nil
}

// fail responds with 500, and only the headers from before the handler. If it is too late, it breaks the response off.
func (h *heldResponse) fail(earlier http.Header) {
	if h.isReleased {
		panic(http.ErrAbortHandler)
	}
	replaceHeader(h.Header(), earlier)
	http.Error(h.inner, "the handler has failed", http.StatusInternalServerError)
}

func replaceHeader(header, with http.Header) {
	clear(header)
	maps.Copy(header, with)
}
