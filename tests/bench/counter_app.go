// An app that counts the POST requests of each key in Ringside-State. A GET returns the count. GET /slow takes 5 ms, like a page that
// is rendered or asks a database. POST /transfer also sends /deposit to another key in its turn, and GET /deposits returns how many of
// those have arrived. usage: counter_app PORT [API_PORT]
package main

import (
	"io"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

var deposits atomic.Int64
var client = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}}

func sendDeposit(r *http.Request) bool {
	call, _ := http.NewRequest("POST", "http://127.0.0.1:"+os.Args[2]+"/v1/send/to-"+r.Header.Get("Ringside-Key")+"/deposit", nil)
	call.Header.Set("Ringside-Call-Chain", r.Header.Get("Ringside-Call-Chain"))
	answer, err := client.Do(call)
	if err != nil {
		return false
	}
	io.Copy(io.Discard, answer.Body)
	return answer.Body.Close() == nil && answer.StatusCode == 202
}

func main() {
	http.HandleFunc("/deposits", func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, strconv.FormatInt(deposits.Load(), 10))
	})
	http.HandleFunc("/echo/", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	})
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		count, _ := strconv.Atoi(r.Header.Get("Ringside-State"))
		if r.URL.Path == "/transfer" && !sendDeposit(r) {
			w.WriteHeader(500)
			return
		}
		if r.URL.Path == "/deposit" {
			deposits.Add(1)
		}
		// Only a ringside with a store sends the version. A value that is too long for the header is no count, and stays.
		if r.Method == "POST" && r.Header.Get("Ringside-State-Version") != "" && r.Header.Get("Ringside-State-Length") == "" {
			count++
			w.Header().Set("Ringside-State", strconv.Itoa(count))
		}
		if r.URL.Path == "/slow" {
			time.Sleep(5 * time.Millisecond)
		}
		io.WriteString(w, strconv.Itoa(count))
	})
	panic(http.ListenAndServe("127.0.0.1:"+os.Args[1], nil))
}
