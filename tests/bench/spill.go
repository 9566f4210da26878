// The apps and the clients of the benchmark of spill.
//
// usage: spill apps SLOTS MILLISECONDS NAME=PORT...
//
// Each app answers with its name. A request with the header X-Key occupies a slot, and waits for one in the order of arrival. Other
// requests, and those for /idle, are answered at once.
//
// usage: spill load PATH RATE WARMUP SECONDS SEED PORT... < lines of "KEY OWNER"
//
// An open loop with Poisson arrivals. Each request goes to a random port. The key of line n has a probability that is proportional to
// 1/n. The time of an answer counts from the moment at which its request was due. Prints one line of JSON.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

func number(text string) float64 {
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		panic(err)
	}
	return value
}

func seconds(value float64) time.Duration { return time.Duration(value * float64(time.Second)) }

// The end of a request is computed when it arrives, so a timer that is late does not reduce the app's capacity.
func app(name, port string, slots int, work time.Duration) {
	var lock sync.Mutex
	freeAt, next := make([]time.Time, slots), 0
	panic(http.ListenAndServe("127.0.0.1:"+port, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Key") != "" && r.URL.Path != "/idle" {
			lock.Lock()
			start := time.Now()
			if freeAt[next].After(start) {
				start = freeAt[next]
			}
			end := start.Add(work)
			freeAt[next], next = end, (next+1)%slots
			lock.Unlock()
			time.Sleep(time.Until(end))
		}
		io.WriteString(w, name)
	})))
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

type entry struct {
	port string
	idle chan connection
}

func (e entry) get(path, key string) (status int, body string, err error) {
	var c connection
	select {
	case c = <-e.idle:
	default:
		if c.Conn, err = net.Dial("tcp", "127.0.0.1:"+e.port); err != nil {
			return
		}
		c.reader = bufio.NewReader(c.Conn)
	}
	c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\nX-Key: %s\r\n\r\n", path, key)
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		c.Close()
		return
	}
	bytes, err := io.ReadAll(response.Body)
	if err != nil || response.Close || len(e.idle) > cap(e.idle)/2 {
		c.Close()
	} else {
		e.idle <- c
	}
	return response.StatusCode, string(bytes), err
}

func load(path string, rate, warmup, measured float64, seed int64, ports []string) {
	var keys, owners []string
	var sums []float64
	sum := 0.0
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		key, owner, _ := strings.Cut(lines.Text(), " ")
		keys, owners = append(keys, key), append(owners, owner)
		sum += 1 / float64(len(keys))
		sums = append(sums, sum)
	}
	var entries []entry
	for _, port := range ports {
		entries = append(entries, entry{port, make(chan connection, 8192)})
	}

	var lock sync.Mutex
	var running sync.WaitGroup
	var times []float64
	result := map[string]float64{"total": 0, "sent": 0, "refused": 0, "errors": 0, "at_owner": 0, "p50_ms": 0, "p99_ms": 0}
	random, start := rand.New(rand.NewSource(seed)), time.Now()
	for at := 0.0; at < warmup+measured; at += random.ExpFloat64() / rate {
		due, counts := start.Add(seconds(at)), at >= warmup
		rank, through := sort.SearchFloat64s(sums, random.Float64()*sum), entries[random.Intn(len(entries))]
		time.Sleep(time.Until(due))
		running.Add(1)
		go func() {
			defer running.Done()
			status, servedBy, err := through.get(path, keys[rank])
			took, refused := time.Since(due), status == 429 || status == 503
			lock.Lock()
			defer lock.Unlock()
			result["total"]++
			if err != nil || (status != 200 && !refused) {
				result["errors"]++
				return
			}
			if !counts {
				return
			}
			result["sent"]++
			if refused {
				result["refused"]++
				return
			}
			times = append(times, 1000*took.Seconds())
			if servedBy == owners[rank] {
				result["at_owner"]++
			}
		}()
	}
	running.Wait()
	if sort.Float64s(times); len(times) > 0 {
		result["p50_ms"], result["p99_ms"] = times[len(times)/2], times[len(times)*99/100]
	}
	json.NewEncoder(os.Stdout).Encode(result)
}

func main() {
	arguments := os.Args[2:]
	if os.Args[1] == "load" {
		load(arguments[0], number(arguments[1]), number(arguments[2]), number(arguments[3]), int64(number(arguments[4])), arguments[5:])
		return
	}
	for _, each := range arguments[2:] {
		name, port, _ := strings.Cut(each, "=")
		go app(name, port, int(number(arguments[0])), seconds(number(arguments[1])/1000))
	}
	select {}
}
