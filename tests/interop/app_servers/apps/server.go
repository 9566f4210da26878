// The app (README.md) on Go's net/http. Arguments: port, seconds after which an idle connection is closed.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

func answer(w http.ResponseWriter, r *http.Request) {
	sent, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if strings.HasPrefix(r.URL.Path, "/status/") {
		code, _ := strconv.Atoi(strings.TrimPrefix(r.URL.Path, "/status/"))
		w.WriteHeader(code)
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	key := r.Header.Get("Ringside-Key")
	if key == "" {
		key = "-"
	}
	fmt.Fprintf(w, "%s %s %s %d\n", r.Method, r.URL.Path, key, os.Getpid())
	w.Write(sent)
}

func main() {
	seconds, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	server := http.Server{
		Addr:        "127.0.0.1:" + os.Args[1],
		Handler:     http.HandlerFunc(answer),
		IdleTimeout: time.Duration(seconds) * time.Second,
	}
	log.Fatal(server.ListenAndServe())
}
