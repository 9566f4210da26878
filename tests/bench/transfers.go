// A bank and its clients, for the benchmark of messages and for tests/cluster/messages/test_transfers.py. transfers.js is the same app.
//
// usage: transfers app API_PORT NAME PORT
//
// POST /transfer debits an account, and sends the credit in the same turn. The response is the transfer's number among those between
// the two accounts. POST /deposit only changes the balance. GET /arrival waits for a credit or deposit, and returns its time.
//
// usage: transfers load [flags] PORT...
//
// Sends transfers, waits until all are credited, and compares each account with what the clients were told. Prints one line of JSON.
// With -kills it also prints the lines "kill" and "drained", and expects an empty line when the hosts are ready again.
//
// usage: transfers latency PATH SECONDS PORT SENDER RECEIVER RECEIVERS_APP_PORT
//
// Times one transfer or deposit after the other, until it reaches the receiver's app. Prints one line of JSON.
package main

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	partners    = 4 // an account sends to this many, and receives from as many, so that its state fits a header
	opening     = 1_000_000_000
	patience    = 2 * time.Minute // for one request
	drainTime   = 10 * time.Minute
	faultsShown = 10
)

// The transfers between two accounts: their count, and a hash of their ids that depends on the order.
type history [2]uint32

func (h *history) add(id int) {
	mixed := (h[1] ^ uint32(id+1)) * 2654435761
	*h = history{h[0] + 1, mixed ^ mixed>>15}
}

type account struct {
	Balance    uint32            `json:"balance"`
	OutOfOrder uint32            `json:"outOfOrder"` // credits whose number was not the next one
	Sent       [partners]history `json:"sent"`
	Received   [partners]history `json:"received"`
}

type transfer struct {
	ID      int    `json:"id"`
	To      string `json:"to"`
	Partner int    `json:"partner"` // the index in Sent of the sender, and in Received of the receiver
	Amount  uint32 `json:"amount"`
	Number  uint32 `json:"number"`
}

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}

// A server and the idle connections to it. http.Client would need several times the CPU, which the servers would then lack.
type server struct {
	port string
	idle chan connection
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

func serverAt(port string) server { return server{port, make(chan connection, 1024)} }

// Any status but 2xx is an error. `fields` are complete lines.
func (s server) call(method, path, fields string, body []byte) (http.Header, []byte, error) {
	var c connection
	var err error
	select {
	case c = <-s.idle:
	default:
		if c.Conn, err = net.Dial("tcp", "127.0.0.1:"+s.port); err != nil {
			return nil, nil, fmt.Errorf("no connection")
		}
		c.reader = bufio.NewReader(c.Conn)
	}
	c.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n%s",
		method, path, len(body), fields, body)
	response, err := http.ReadResponse(c.reader, nil)
	if err == nil {
		body, err = io.ReadAll(response.Body)
	}
	if err != nil {
		c.Close()
		for s.dropIdle() { // the server was killed, so the others are closed too
		}
		return nil, nil, fmt.Errorf("no response")
	}
	if response.Close || len(s.idle) > cap(s.idle)/2 {
		c.Close()
	} else {
		s.idle <- c
	}
	if response.StatusCode/100 != 2 {
		return nil, nil, fmt.Errorf("%d %s", response.StatusCode, response.Header.Get("Ringside-Error"))
	}
	return response.Header, body, nil
}

func (s server) dropIdle() bool {
	select {
	case c := <-s.idle:
		c.Close()
		return true
	default:
		return false
	}
}

// --- the app

// The state is binary, because JSON would take much of the app's time.
func (a *account) words() []*uint32 {
	words := append(make([]*uint32, 0, 2+4*partners), &a.Balance, &a.OutOfOrder)
	for i := range a.Sent {
		words = append(words, &a.Sent[i][0], &a.Sent[i][1], &a.Received[i][0], &a.Received[i][1])
	}
	return words
}

func (a *account) state() string {
	bytes := make([]byte, 0, 128)
	for _, word := range a.words() {
		bytes = binary.BigEndian.AppendUint32(bytes, *word)
	}
	return hex.EncodeToString(bytes)
}

func accountOf(state string) account {
	a := account{Balance: opening}
	if bytes := must(hex.DecodeString(state)); len(bytes) > 0 {
		for i, word := range a.words() {
			*word = binary.BigEndian.Uint32(bytes[4*i:])
		}
	}
	return a
}

var arrivals = make(chan int64, 1)

// Returns the status, the fields and the body of the response.
func respond(ringside server, r *http.Request, body []byte) (int, string, string) {
	if r.URL.Path == "/arrival" {
		return 200, "", fmt.Sprint(<-arrivals)
	} else if r.Method != "POST" { // a health check
		return 200, "", ""
	}
	arrived, mine, t := time.Now(), accountOf(r.Header.Get("Ringside-State")), transfer{}
	must(0, json.Unmarshal(body, &t))
	switch r.URL.Path {
	case "/show":
		return 200, "", string(must(json.Marshal(mine)))
	case "/transfer":
		mine.Balance -= t.Amount
		mine.Sent[t.Partner].add(t.ID)
		t.Number = mine.Sent[t.Partner][0]
		chain := "Ringside-Call-Chain: " + r.Header.Get("Ringside-Call-Chain") + "\r\n"
		if _, _, err := ringside.call("POST", "/v1/send/"+t.To+"/credit", chain, must(json.Marshal(t))); err != nil {
			return 503, "", err.Error()
		}
	case "/credit":
		if mine.Received[t.Partner].add(t.ID); t.Number != mine.Received[t.Partner][0] {
			mine.OutOfOrder++
		}
		fallthrough
	default:
		mine.Balance += t.Amount
		select {
		case arrivals <- arrived.UnixNano():
		default:
		}
	}
	return 200, fmt.Sprintf("Ringside-State: %s\r\nAnswered-At: %d\r\n", mine.state(), time.Now().UnixNano()), fmt.Sprint(t.Number)
}

// This loop needs less CPU than http.Server.
func app(ringside server, port string) {
	for listener := must(net.Listen("tcp", "127.0.0.1:"+port)); ; {
		go func(c net.Conn) {
			defer c.Close()
			for reader := bufio.NewReader(c); ; {
				request, err := http.ReadRequest(reader)
				if err != nil {
					return
				}
				body, err := io.ReadAll(request.Body)
				if err != nil {
					return
				}
				status, fields, text := respond(ringside, request, body)
				fmt.Fprintf(c, "HTTP/1.1 %d %s\r\n%sContent-Length: %d\r\n\r\n%s", status, http.StatusText(status), fields, len(text), text)
				if request.Close {
					return
				}
			}
		}(must(listener.Accept()))
	}
}

// --- the clients

var (
	flags    = flag.NewFlagSet("load", flag.ExitOnError)
	count    = flags.Int("count", 1<<31-1, "most transfers")
	seconds  = flags.Float64("seconds", 1e6, "most time in which transfers begin")
	accounts = flags.Int("accounts", 1000, "")
	clients  = flags.Int("clients", 64, "")
	prefix   = flags.String("prefix", "account-", "of the keys, which must be new")
	deposits = flags.Bool("deposits", false, "send deposits instead of transfers")
	kills    = flags.Int("kills", 0, "ask for this many kills, and repeat failed requests with an Idempotency-Key")
	restate  = flags.String("restate", "", "the servers are Restate's, and its app counts the credits at this port")
)

// A transfer as its client knows it. `number` is the app's response.
type order struct {
	id, from, partner int
	amount, number    uint32
}

func (o order) to() int { return (o.from + 1 + o.partner*o.partner*37%(*accounts-1)) % *accounts }

type bank struct {
	entries  []server
	lock     sync.Mutex
	failures map[string]int
}

func (b *bank) post(key int, path, fields string, t transfer) []byte {
	route := "/v1/route/"
	if *restate != "" {
		route = "/account/"
	}
	return b.call("POST", route+*prefix+strconv.Itoa(key)+path, fields, must(json.Marshal(t)))
}

// Without kills every failure ends the program.
func (b *bank) call(method, path, fields string, body []byte) []byte {
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		_, response, err := b.entries[rand.Intn(len(b.entries))].call(method, path, fields, body)
		if err == nil {
			return response
		}
		if *kills == 0 || time.Since(began) > patience {
			must(0, fmt.Errorf("%s %s %s: %w", method, path, body, err))
		}
		b.lock.Lock()
		b.failures[err.Error()]++
		b.lock.Unlock()
	}
}

// Returns a function that adds a job, and one that waits for all jobs.
func workers[T any](work func(T)) (func(T), func()) {
	jobs := make(chan T)
	var running sync.WaitGroup
	for i := 0; i < *clients; i++ {
		running.Add(1)
		go func() {
			defer running.Done()
			for job := range jobs {
				work(job)
			}
		}()
	}
	return func(job T) { jobs <- job }, func() { close(jobs); running.Wait() }
}

var input = bufio.NewReader(os.Stdin)

// The load continues during a kill and the restart. It waits halfway to the next kill if it must, so that each kill meets full load.
func (b *bank) send() (orders []*order) {
	add, wait := workers(func(o *order) {
		path, fields := "/transfer", ""
		if *deposits {
			path = "/deposit"
		}
		if *kills > 0 {
			fields = "Idempotency-Key: " + strconv.Itoa(o.id) + "\r\n"
		}
		response := b.post(o.from, path, fields, transfer{o.id, *prefix + strconv.Itoa(o.to()), o.partner, o.amount, 0})
		o.number = uint32(must(strconv.Atoi(string(response))))
	})
	random, step, began := rand.New(rand.NewSource(1)), *count/(*kills+1), time.Now()
	for id := 0; id < *count && time.Since(began).Seconds() < *seconds; id++ {
		if kill := id / step; kill >= 1 && kill <= *kills && id%step == 0 {
			fmt.Println("kill")
		} else if kill >= 1 && kill <= *kills && id%step == step/2 {
			must(input.ReadString('\n'))
		}
		orders = append(orders, &order{id: id, from: random.Intn(*accounts), partner: random.Intn(partners), amount: 1 + random.Uint32()%100})
		add(orders[id])
	}
	wait()
	return orders
}

func restateCredits() int {
	_, body, err := serverAt(*restate).call("GET", "/", "", nil)
	return must(strconv.Atoi(string(must(body, err))))
}

// `credits`: how many Restate's app will have counted in the end.
func (b *bank) drain(credits int) {
	for began := time.Now(); ; time.Sleep(5*time.Millisecond + time.Since(began)/100) {
		var left string
		if *restate == "" {
			var list struct{ Messages []json.RawMessage }
			if must(0, json.Unmarshal(b.call("GET", "/v1/messages?limit=1", "", nil), &list)); list.Messages == nil {
				must(0, fmt.Errorf("GET /v1/messages returns no list"))
			} else if len(list.Messages) > 0 {
				left = string(list.Messages[0])
			}
		} else if missing := credits - restateCredits(); missing > 0 {
			left = strconv.Itoa(missing)
		}
		if left == "" {
			return
		}
		if time.Since(began) > drainTime {
			must(0, fmt.Errorf("not credited within %v: %s", drainTime, left))
		}
	}
}

// Replays the transfers in the order of the numbers that their clients got. Each account must equal the result.
func (b *bank) check(orders []*order) (sum int, faults []string) {
	expected, found := make([]account, *accounts), make([]account, *accounts)
	add, wait := workers(func(key int) { must(0, json.Unmarshal(b.post(key, "/show", "", transfer{}), &found[key])) })
	for key := range found {
		expected[key].Balance = opening
		add(key)
	}
	wait()
	sort.Slice(orders, func(i, j int) bool { return orders[i].number < orders[j].number })
	for _, o := range orders {
		from, to := &expected[o.from], &expected[o.to()]
		if *deposits {
			from.Balance += o.amount
			continue
		}
		from.Balance -= o.amount
		to.Balance += o.amount
		to.Received[o.partner].add(o.id)
		if from.Sent[o.partner].add(o.id); o.number != from.Sent[o.partner][0] {
			faults = append(faults, fmt.Sprintf("transfer %+v should have the number %d", *o, from.Sent[o.partner][0]))
		}
	}
	for key := range found {
		if sum += int(found[key].Balance); found[key] != expected[key] {
			faults = append(faults, fmt.Sprintf("%s%d is %+v, and should be %+v", *prefix, key, found[key], expected[key]))
		}
	}
	return sum, faults
}

func load(arguments []string) {
	flags.Parse(arguments)
	if *accounts < 2 || *count/(*kills+1) < 2 {
		must(0, fmt.Errorf("at least two accounts are needed, and two transfers for each kill"))
	}
	b, credits := bank{failures: map[string]int{}}, 0
	for _, port := range flags.Args() {
		b.entries = append(b.entries, serverAt(port))
	}
	if *restate != "" {
		credits = restateCredits()
	}
	began := time.Now()
	orders := b.send()
	sent := time.Since(began)
	if !*deposits {
		b.drain(credits + len(orders))
	}
	took := time.Since(began)
	if *kills > 0 {
		fmt.Println("drained")
		must(input.ReadString('\n'))
	}
	sum, faults := b.check(orders)
	result := map[string]any{"total": len(orders), "rps": float64(len(orders)) / took.Seconds(), "seconds": took.Seconds(),
		"drain_seconds": (took - sent).Seconds(), "failures": b.failures, "sum_before": opening * *accounts, "sum": sum, "errors": len(faults)}
	if len(faults) > faultsShown {
		faults = faults[:faultsShown]
	}
	result["faults"] = strings.Join(faults, "\n")
	json.NewEncoder(os.Stdout).Encode(result)
}

// A deposit's time begins at the client. A transfer's begins when the sender's app writes its response, which precedes the commit.
func latency(path string, seconds float64, entry server, sender, receiver string, receiversApp server) {
	var times []float64
	for began := time.Now(); len(times) == 0 || time.Since(began).Seconds() < seconds; {
		time.Sleep(2 * time.Millisecond) // for the deletion of the previous message
		key, start := receiver, time.Now().UnixNano()
		if path == "/transfer" {
			key = sender
		}
		head, _, err := entry.call("POST", "/v1/route/"+key+path, "", must(json.Marshal(transfer{To: receiver, Amount: 1})))
		if must(0, err); path == "/transfer" {
			start = must(strconv.ParseInt(head.Get("Answered-At"), 10, 64))
		}
		_, arrival, err := receiversApp.call("GET", "/arrival", "", nil)
		times = append(times, float64(must(strconv.ParseInt(string(must(arrival, err)), 10, 64))-start)/1e6)
	}
	sort.Float64s(times)
	json.NewEncoder(os.Stdout).Encode(map[string]any{"total": len(times), "errors": 0, "p50_ms": times[len(times)/2],
		"p99_ms": times[len(times)*99/100]})
}

func main() {
	runtime.GOMAXPROCS(1) // idle threads would spin on the cores that the servers need
	debug.SetGCPercent(400)
	switch arguments := os.Args[2:]; os.Args[1] {
	case "app":
		app(serverAt(arguments[0]), arguments[2])
	case "load":
		load(arguments)
	case "latency":
		latency(arguments[0], must(strconv.ParseFloat(arguments[1], 64)), serverAt(arguments[2]), arguments[3], arguments[4],
			serverAt(arguments[5]))
	}
}
