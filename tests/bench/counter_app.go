// An app that counts the POST requests of each key in Ringside-State. A GET returns the count. GET /slow takes 5 ms, like a page that
// is rendered or asks a database. usage: counter_app PORT
package main

import (
	"io"
	"net/http"
	"os"
	"strconv"
	"time"
)

func main() {
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		count, _ := strconv.Atoi(r.Header.Get("Ringside-State"))
		// Only a ringside with a store sends the version.
		if r.Method == "POST" && r.Header.Get("Ringside-State-Version") != "" {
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
