// The handlers of test_libraries_invisible.py. PLACE puts ringside.Handle outside or inside the other middleware, or leaves it out.
package main

import (
	"crypto/sha512"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/gorilla/handlers"
	"github.com/gorilla/sessions"

	"ringside"
)

var page = strings.Repeat("<p>hello</p>", 500)
var address = "127.0.0.1:" + os.Getenv("PORT")
var store = sessions.NewCookieStore([]byte("secret"))

type writer = http.ResponseWriter
type request = *http.Request

func noise(w io.Writer, lines int) {
	for line := 0; line != lines; line++ {
		text := strings.Repeat(fmt.Sprintf("%x", sha512.Sum512([]byte(strconv.Itoa(line)))), 8)
		if line == 200 {
			text += "<stop>"
		}
		if _, err := io.WriteString(w, text); err != nil {
			return
		}
	}
}

var kinds = map[string]http.HandlerFunc{
	"empty":       func(writer, request) {},
	"text":        func(w writer, _ request) { io.WriteString(w, page) },
	"short":       func(w writer, _ request) { io.WriteString(w, "<html>") },
	"json":        func(w writer, _ request) { json.NewEncoder(w).Encode([]int{1}) },
	"large":       func(w writer, _ request) { w.Write(make([]byte, 20<<20)) },
	"no_content":  func(w writer, _ request) { w.WriteHeader(204); io.WriteString(w, "dropped") },
	"unavailable": func(w writer, _ request) { http.Error(w, "later", 503) },
	"unrouted":    http.NotFound,
	"redirect":    func(w writer, r request) { http.Redirect(w, r, "/text", 302) },
	"echo":        func(w writer, r request) { body, _ := io.ReadAll(r.Body); w.Write(body) },
	"file":        func(w writer, r request) { http.ServeFile(w, r, "page.html") },
	"download":    func(w writer, r request) { http.ServeFile(w, r, "large.bin") },
	"missing":     func(w writer, r request) { http.ServeFile(w, r, "missing") },
	"chunks":      func(w writer, _ request) { noise(w, 150) },
	"endless":     func(w writer, _ request) { noise(w, -1) },
	"late_status": func(w writer, _ request) { io.WriteString(w, "a"); w.WriteHeader(500) },
	"late_header": func(w writer, _ request) { w.WriteHeader(201); w.Header().Set("X-Late", "1") },
	"responds_twice": func(w writer, _ request) {
		http.Error(w, "log in", 403)
		w.WriteHeader(200)
		io.WriteString(w, "ordered")
	},
	"early_hints": func(w writer, _ request) {
		w.Header().Set("Link", "</a.css>; rel=preload")
		w.WriteHeader(103)
		io.WriteString(w, "hinted")
	},
	"trailers": func(w writer, _ request) {
		w.Header().Set("Trailer", "X-Sum")
		io.WriteString(w, "a")
		w.Header().Set("X-Sum", "1")
	},
	"events": func(w writer, r request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: <stop>\n\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	},
	"controller": func(w writer, _ request) {
		control := http.NewResponseController(w)
		fmt.Fprint(w, control.SetWriteDeadline(time.Time{}), control.SetReadDeadline(time.Time{}))
		fmt.Fprint(w, control.Flush())
	},
	"interfaces": interfaces,
	"hijacks": func(w writer, _ request) {
		w.Header().Set("Content-Length", "3")
		w.Header().Set("Connection", "close")
		w.WriteHeader(200)
		connection, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			panic(err)
		}
		defer connection.Close()
		io.WriteString(connection, "raw")
	},
	"proxies": func(w writer, r request) {
		(&httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL, p.Out.Header = &url.URL{Scheme: "http", Host: address, Path: "/"}, http.Header{}
		}}).ServeHTTP(w, r)
	},
	"session": func(w writer, r request) {
		session, _ := store.Get(r, "session")
		visits, _ := session.Values["visits"].(int)
		session.Values["visits"] = visits + 1
		session.Save(r, w)
		fmt.Fprint(w, "visit ", visits+1)
	},
	"limited":          func(w writer, r request) { _, err := io.ReadAll(r.Body); fmt.Fprint(w, err) },
	"timed":            func(w writer, _ request) { io.WriteString(w, page) },
	"timed_interfaces": interfaces,
	"timed_out":        func(_ writer, r request) { <-r.Context().Done(); time.Sleep(time.Second) },
	"throws":           func(writer, request) { panic("the handler fails") },
	"unrecovered":      func(writer, request) { panic("the handler fails") },
	"unrecovered_aborts": func(w writer, _ request) {
		io.WriteString(w, "half")
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	},

	"unrecovered_job_fails_after_a_flush":    func(w writer, _ request) { w.(http.Flusher).Flush(); panic("the handler fails") },
	"unrecovered_job_fails_after_its_output": func(w writer, _ request) { noise(w, 150); panic("the handler fails") },
}

func interfaces(w writer, _ request) {
	_, canFlush := w.(http.Flusher)
	_, canHijack := w.(http.Hijacker)
	fmt.Fprint(w, canFlush, canHijack, errors.Is(http.NewResponseController(w).Flush(), http.ErrNotSupported))
}

func withOthers(name string, next http.Handler) http.Handler {
	switch {
	case name == "limited":
		next = http.MaxBytesHandler(next, 100)
	case name == "timed_out":
		next = http.TimeoutHandler(next, 10*time.Millisecond, "too slow")
	case strings.HasPrefix(name, "timed"):
		next = http.TimeoutHandler(next, time.Minute, "too slow")
	}
	if !strings.HasPrefix(name, "unrecovered") {
		next = handlers.RecoveryHandler()(next)
	}
	if name != "hijacks" {
		next = handlers.CompressHandlerLevel(next, 1)
	}
	return handlers.LoggingHandler(os.Stdout, next)
}

func withTurn(next http.Handler) http.Handler {
	return ringside.Handle(func(t *ringside.Turn[[]string], w writer, r request) error {
		if size, err := strconv.Atoi(r.Header.Get("X-Change")); err == nil {
			t.Value = &[]string{strings.Repeat("x", size)}
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

func main() {
	var names []string
	for name, kind := range kinds {
		names = append(names, name)
		http.Handle("/"+name, map[string]http.Handler{
			"none": withOthers(name, kind), "outer": withTurn(withOthers(name, kind)), "inner": withOthers(name, withTurn(kind)),
		}[os.Getenv("PLACE")])
	}
	sort.Strings(names)
	http.HandleFunc("/", func(w writer, _ request) { json.NewEncoder(w).Encode(names) })
	log.Fatal(http.ListenAndServe(address, nil))
}
