// The app of config/kubernetes/shop, and its clients.
//
//	shop               the app, on port 3000
//	shop load ADDRESS  the clients (load.go, turns.go, rooms.go)
package main

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

const (
	answerParts = 20
	answerPause = 500 * time.Millisecond
)

func main() {
	// The app has no graceful shutdown, so every request that is still there at SIGTERM fails.
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	go func() { <-stop; os.Exit(0) }()
	if len(os.Args) == 3 && os.Args[1] == "load" {
		load(os.Args[2])
	}
	pod, _ := os.Hostname()
	for path, handler := range map[string]http.HandlerFunc{"/count/": count, "/answer/": answer, "/ws/": webSocket, "/rooms/": room} {
		http.HandleFunc(path, func(response http.ResponseWriter, request *http.Request) {
			response.Header().Set("Pod", pod)
			response.Header().Set("Entry", request.Header.Get("Ringside-From"))
			handler(response, request)
		})
	}
	panic(http.ListenAndServe(":3000", nil))
}

func count(response http.ResponseWriter, request *http.Request) {
	number, _ := strconv.Atoi(request.Header.Get("Ringside-State"))
	if request.Method == http.MethodPost {
		if request.URL.Query().Has("turn") {
			work(request.URL.Query())
		}
		number++
		response.Header().Set("Ringside-State", strconv.Itoa(number))
	}
	fmt.Fprint(response, number)
}

func answer(response http.ResponseWriter, _ *http.Request) {
	response.Header().Set("Content-Type", "text/event-stream")
	start := time.Now()
	for part := 1; part <= answerParts; part++ {
		fmt.Fprintf(response, "data: %d\n\n", part)
		response.(http.Flusher).Flush()
		time.Sleep(time.Until(start.Add(time.Duration(part) * answerPause)))
	}
	fmt.Fprint(response, "data: end\n\n")
}

// webSocket sends a message a second. It never sends a close frame, so each one that a client gets is ringside's.
func webSocket(response http.ResponseWriter, request *http.Request) {
	accept := sha1.Sum([]byte(request.Header.Get("Sec-WebSocket-Key") + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	response.Header().Set("Sec-WebSocket-Accept", base64.StdEncoding.EncodeToString(accept[:]))
	response.Header().Set("Connection", "Upgrade")
	response.Header().Set("Upgrade", "websocket")
	response.WriteHeader(http.StatusSwitchingProtocols)
	connection, _, err := response.(http.Hijacker).Hijack()
	if err != nil {
		return
	}
	go func() {
		io.ReadFull(connection, make([]byte, 1)) // the clients send nothing but a close frame
		connection.Close()
	}()
	for err == nil {
		_, err = connection.Write([]byte("\x81\x04tick"))
		time.Sleep(time.Second)
	}
}
