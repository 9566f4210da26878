// Long turns, as in tests/bench/deploys.py: each of 100 further keys gets a POST every 15 s at random, which takes 2 to 10 s.
// A handler spends that time in a call to the clients' pod. So one clock times all runs, also those whose response is lost.
package main

import (
	"fmt"
	"math/rand"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"sync"
	"time"
)

const (
	turnInterval = 15 * time.Second
	mostWork     = 25.0 // seconds for one key, because a pod that ends waits only for drain.timeout
)

// longTurns sends the POSTs. `own` is the address at which the apps reach this pod.
func (c *clients) longTurns(own string, stop <-chan struct{}, running *sync.WaitGroup) {
	defer running.Done()
	client, busyUntil := newClient(false), map[int]float64{}
	client.Timeout = 2 * timeout
	for turn := 0; ; turn++ {
		select {
		case <-stop:
			return
		case <-time.After(time.Duration(rand.ExpFloat64() * float64(turnInterval/keys))):
		}
		key, seconds := keys+rand.Intn(keys), 2+8*rand.Float64()
		if busyUntil[key] < now() {
			busyUntil[key] = now()
		}
		if busyUntil[key]+seconds > now()+mostWork {
			continue
		}
		busyUntil[key] += seconds
		running.Add(1)
		go func(turn string) {
			defer running.Done()
			query := url.Values{"turn": {turn}, "key": {strconv.Itoa(key)}, "time": {fmt.Sprintf("%.3fs", seconds)}, "clients": {own}}
			result := c.send(client, http.MethodPost, "count", key, "?"+query.Encode(), whole)
			result.Turn = turn
			c.note("turn", result)
		}(strconv.Itoa(turn))
	}
}

// work is the app's part of a long turn.
func work(query url.Values) {
	pod, _ := os.Hostname()
	query.Set("pod", pod)
	response, err := newClient(false).Get(fmt.Sprintf("http://%s/run?%s", query.Get("clients"), query.Encode()))
	if err != nil {
		panic(err) // the server aborts the request
	}
	response.Body.Close()
}

// run keeps a handler for its time, or until its app ends.
func (c *clients) run(_ http.ResponseWriter, request *http.Request) {
	result := record{Key: request.FormValue("key"), Turn: request.FormValue("turn"), Pod: request.FormValue("pod"), Due: now()}
	duration, _ := time.ParseDuration(request.FormValue("time"))
	select {
	case <-time.After(duration):
	case <-request.Context().Done():
	}
	result.Ended = now()
	c.note("run", result)
}
