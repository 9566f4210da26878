// The clients: 100 counting POSTs a second, 20 WebSockets and 10 streamed answers. None of them repeats a request.
// The test controls them on port 8000:
//
//	/more?counts=N   answers when N more POSTs have ended
//	/turns           adds POSTs with long turns (turns.go)
//	/players?at=HOST adds sockets that ringside holds (rooms.go)
//	/stop            ends the POSTs, and answers with all records and the stored counts
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	keys       = 100
	webSockets = 20
	answers    = 10
	timeout    = 30 * time.Second
)

// record has the fields of tests/support/counts.py, and the pods that the app has named.
type record struct {
	Key      string  `json:"key"`
	Turn     string  `json:"turn"` // the number of a long turn
	Kept     bool    `json:"kept"` // the connection had served an earlier request
	Due      float64 `json:"due"`
	Ended    float64 `json:"ended"`
	Status   int     `json:"status"`
	Code     string  `json:"code"`
	Executed string  `json:"executed"`
	Error    string  `json:"error"`
	Said     string  `json:"said"` // the count, the last event of an answer, or the close code of a WebSocket
	Pod      string  `json:"pod"`
	Entry    string  `json:"entry"`
}

type clients struct {
	address string
	changed *sync.Cond
	records map[string][]record // by the first segment of the path
}

func now() float64 { return float64(time.Now().UnixMicro()) / 1e6 }

// send makes one request. `read` takes the body of a response that is no error, and returns what it said.
func (c *clients) send(client *http.Client, method, kind string, key int, query string, read func(io.Reader) (string, error)) record {
	result := record{Key: strconv.Itoa(key), Due: now(), Executed: "maybe"}
	trace := httptrace.WithClientTrace(context.Background(), &httptrace.ClientTrace{
		GotConn: func(connection httptrace.GotConnInfo) { result.Kept = connection.Reused }})
	request, _ := http.NewRequestWithContext(trace, method, fmt.Sprintf("http://%s/%s/%d%s", c.address, kind, key, query), nil)
	if method == http.MethodPost { // Go repeats no request whose body it cannot read again
		request.Body, request.ContentLength = io.NopCloser(strings.NewReader("1")), 1
	}
	if kind == "ws" || kind == "rooms" {
		request.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"},
			"Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="}}
	}
	response, err := client.Do(request)
	if err == nil {
		defer response.Body.Close()
		result.Status, result.Code = response.StatusCode, response.Header.Get("Ringside-Error")
		result.Pod, result.Entry = response.Header.Get("Pod"), response.Header.Get("Entry")
		if executed := response.Header.Get("Ringside-Executed"); executed != "" {
			result.Executed = executed
		}
		if response.StatusCode > http.StatusOK {
			read = whole
		}
		result.Said, err = read(response.Body)
	}
	if err != nil {
		result.Status, result.Error = 0, err.Error()
	}
	result.Ended = now()
	return result
}

func (c *clients) note(kind string, result record) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.records[kind] = append(c.records[kind], result)
	c.changed.Broadcast()
}

func whole(body io.Reader) (string, error) {
	text, err := io.ReadAll(body)
	return string(text), err
}

func lastEvent(body io.Reader) (string, error) {
	text, err := whole(body)
	events := strings.Split(strings.TrimSpace(text), "data: ")
	return events[len(events)-1], err
}

// The first bytes of whole frames.
const textFrame, closeFrame, pingFrame, pongFrame = 0x81, 0x88, 0x89, 0x8a

// readFrame reads a frame of at most 125 bytes.
func readFrame(socket io.Reader) (kind byte, payload []byte, err error) {
	head := make([]byte, 2)
	if _, err = io.ReadFull(socket, head); err == nil {
		payload = make([]byte, head[1])
		_, err = io.ReadFull(socket, payload)
	}
	return head[0], payload, err
}

// writeFrame writes such a frame, with a mask of zeros. The next read reports a failure.
func writeFrame(socket io.Writer, kind byte, payload []byte) {
	socket.Write(append([]byte{kind, 0x80 | byte(len(payload)), 0, 0, 0, 0}, payload...))
}

// closeCode reads until the close frame.
func closeCode(body io.Reader) (string, error) {
	for {
		kind, payload, err := readFrame(body)
		if err != nil {
			return "", err
		}
		if kind == closeFrame && len(payload) >= 2 {
			writeFrame(body.(io.Writer), closeFrame, payload[:2])
			return strconv.Itoa(int(binary.BigEndian.Uint16(payload))), nil
		}
	}
}

func newSocketClient() *http.Client {
	return &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: timeout}}
}

func newClient(kept bool) *http.Client {
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: !kept}}
}

// count sends each POST when it is due, however long the answers take. Every second key has a kept connection of its own.
func (c *clients) count(stop <-chan struct{}, running *sync.WaitGroup) {
	defer running.Done()
	var byKey [keys]*http.Client
	for key := range byKey {
		byKey[key] = newClient(key%2 == 0)
	}
	start := time.Now()
	for number := 0; ; number++ {
		select {
		case <-stop:
			return
		case <-time.After(time.Until(start.Add(time.Duration(number) * time.Second / keys))):
		}
		running.Add(1)
		go func(key int) {
			defer running.Done()
			c.note("count", c.send(byKey[key], http.MethodPost, "count", key, "", whole))
		}(number % keys)
	}
}

// keepOpen begins the next request when one has ended.
func (c *clients) keepOpen(client *http.Client, method, kind string, key int, read func(io.Reader) (string, error)) {
	time.Sleep(time.Duration(key%answers) * answerParts * answerPause / answers) // so that answers of every age are open
	for {
		result := c.send(client, method, kind, key, "", read)
		c.note(kind, result)
		if result.Pod == "" {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func load(address string) {
	c := &clients{address, sync.NewCond(&sync.Mutex{}), map[string][]record{"count": {}, "answer": {}, "ws": {}, "turn": {}, "run": {}, "rooms": {}}}
	stop, running := make(chan struct{}), &sync.WaitGroup{}
	running.Add(1)
	go c.count(stop, running)
	for key := range webSockets {
		go c.keepOpen(newSocketClient(), http.MethodGet, "ws", key, closeCode)
	}
	for key := range answers {
		go c.keepOpen(newClient(false), http.MethodPost, "answer", key, lastEvent)
	}
	http.HandleFunc("/more", func(_ http.ResponseWriter, request *http.Request) {
		more, _ := strconv.Atoi(request.FormValue("counts"))
		c.changed.L.Lock()
		defer c.changed.L.Unlock()
		for wanted := len(c.records["count"]) + more; len(c.records["count"]) < wanted; {
			c.changed.Wait()
		}
	})
	http.HandleFunc("/turns", func(_ http.ResponseWriter, request *http.Request) {
		running.Add(1)
		go c.longTurns(fmt.Sprint(request.Context().Value(http.LocalAddrContextKey)), stop, running)
	})
	http.HandleFunc("/players", func(_ http.ResponseWriter, request *http.Request) {
		c.addPlayers(request.FormValue("at"), stop, running)
	})
	http.HandleFunc("/run", c.run)
	http.HandleFunc("/stop", func(response http.ResponseWriter, _ *http.Request) {
		close(stop)
		running.Wait()
		var stored []record
		for key := range keys {
			stored = append(stored, c.send(newClient(false), http.MethodGet, "count", key, "", whole))
		}
		c.changed.L.Lock()
		defer c.changed.L.Unlock()
		c.records["stored"] = stored
		json.NewEncoder(response).Encode(c.records)
	})
	panic(http.ListenAndServe(":8000", nil))
}
