package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	backendDistance = 20 * time.Millisecond
	// allowedQuestions is the number of concurrent questions, as the driver sql has by default.
	allowedQuestions = 4
	hangingRoom      = "room.hanging"
	hangingClients   = 300 // at full size
	// joinsPerRound is the number of joins of which the slowest counts.
	joinsPerRound = 10

	// crowdScript accepts every user, with all rooms in the list authorize.
	crowdScript = `export default ({ user }) => ({ user, account: "STREAMS", subscribe: { authorize: ["room.>"] } });`

	returnRow    = "devices back after a restart, against the calls"
	questionsRow = "questions for that, against those needed"
	joinRow      = "join beside a hanging room, against none"
)

// distantBackend is a web service that allows every subject after backendDistance, but never answers for hangingRoom.
type distantBackend struct {
	isNear    atomic.Bool // it answers at once, while the sessions are stored
	questions atomic.Int64
}

func (b *distantBackend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct{ Subject string }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	b.questions.Add(1)
	if request.Subject == hangingRoom {
		<-r.Context().Done()
		return
	}
	if !b.isNear.Load() {
		time.Sleep(backendDistance)
	}
	fmt.Fprint(w, `{"result": "allow"}`)
}

// crowdCells measures the rows with a distant backend that were asked for.
func (o options) crowdCells(ctx context.Context, p program, dir string) (cells [][]string, err error) {
	returns, joins := o.selectsRow(returnRow) || o.selectsRow(questionsRow), o.selectsRow(joinRow)
	if !returns && !joins {
		return nil, nil
	}
	backend := new(distantBackend)
	service := httptest.NewServer(backend)
	defer service.Close()
	script := filepath.Join(dir, "crowd.js")
	if err := os.WriteFile(script, []byte(crowdScript), 0o600); err != nil {
		return nil, err
	}
	p.streams = interval.of(p.name)
	p.mqtt = true
	p.more = fmt.Appendf(nil, `auth: [{ driver: userpass }, { script: %q }
		{ driver: http, max_calls: %d, config { authorize_url: %q } }]`, script, 2*allowedQuestions, service.URL)
	s, err := startServer(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	if returns {
		cells, err = o.returnCells(ctx, s, backend)
	}
	if joins && err == nil {
		var cell []string
		cell, err = o.joinCell(ctx, s)
		cells = append(cells, cell)
	}
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, s.logTail())
	}
	return cells, nil
}

// returnCells restarts the server under MQTT devices with stored filters.
func (o options) returnCells(ctx context.Context, s *server, backend *distantBackend) ([][]string, error) {
	devices := max(int(chatClients*o.size), 1)
	backend.isNear.Store(true)
	for i := range devices {
		if err := storeFilters(s.addr, i); err != nil {
			return nil, err
		}
	}
	backend.isNear.Store(false)
	needed := float64(devices * roomsPerClient)
	ideal := needed * backendDistance.Seconds() / allowedQuestions
	var times, questions []float64
	for range o.rounds {
		s.end(syscall.SIGTERM)
		if err := s.launch(ctx); err != nil {
			return nil, err
		}
		backend.questions.Store(0)
		took, err := resumeDevices(ctx, s.addr, devices, time.Minute+time.Duration(5*ideal)*time.Second)
		if err != nil {
			return nil, err
		}
		times = append(times, took.Seconds())
		questions = append(questions, float64(backend.questions.Load()))
	}
	return [][]string{
		comparisonCell(returnRow, "s", median(times), ideal, "floor: ratio 2; aim: 1.2"),
		comparisonCell(questionsRow, "questions", median(questions), needed, "floor: ratio 1.5; aim: 1"),
	}, nil
}

func comparisonCell(name, unit string, measured, reference float64, bound string) []string {
	return roundsCell(name, unit, []float64{measured}, []float64{reference}, bound)
}

func dialDevice(addr address, number int) (*mqttConn, error) {
	name := fmt.Sprint("device", number)
	return connectMQTT(addr, mqttLogin{clientID: name, user: name, resumes: true}, 64)
}

func storeFilters(addr address, device int) error {
	c, err := dialDevice(addr, device)
	if err != nil {
		return err
	}
	defer c.close()
	body := []byte{0, 1}
	for room := range roomsPerClient {
		body = append(appendMQTTString(body, fmt.Sprintf("room/%d", (device+room)%floodedRooms)), 0)
	}
	body, err = c.request(appendMQTTPacket(nil, mqttSubscribe, body), mqttSubAck)
	if err == nil && slices.Max(body[2:]) != 0 {
		err = fmt.Errorf("%w: SUBACK % x", errRefused, body)
	}
	return err
}

// resumeDevices returns the time until all devices are connected. Like a stock client, each gives up after mqttTimeout
// and tries again a second later.
func resumeDevices(ctx context.Context, addr address, devices int, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conns, failures := make([]*mqttConn, devices), make([]error, devices)
	var clients sync.WaitGroup
	began := time.Now()
	for i := range devices {
		clients.Go(func() {
			conns[i], failures[i] = dialDevice(addr, i)
			for failures[i] != nil && pause(ctx, time.Second) == nil {
				conns[i], failures[i] = dialDevice(addr, i)
			}
		})
	}
	clients.Wait()
	took := time.Since(began)
	for _, c := range conns {
		if c != nil {
			c.close()
		}
	}
	return took, cmp.Or(failures...)
}

// joinCell measures joins before and while clients wait for the hanging room.
func (o options) joinCell(ctx context.Context, s *server) ([]string, error) {
	control, err := o.slowestJoin(ctx, s.addr)
	if err != nil {
		return nil, err
	}
	for i := range max(int(hangingClients*o.size), 1) {
		nc, err := nats.Connect(s.addr.String(), nats.UserInfo(fmt.Sprint("waiting", i), benchPassword))
		if err != nil {
			return nil, err
		}
		defer nc.Close()
		if _, err := nc.SubscribeSync(hangingRoom); err != nil {
			return nil, err
		}
	}
	beside, err := o.slowestJoin(ctx, s.addr)
	return comparisonCell(joinRow, "s", beside, control, "floor: 1 s more; aim: the same"), err
}

// slowestJoin returns the median over the rounds of the slowest join of a healthy room, in seconds.
func (o options) slowestJoin(ctx context.Context, addr address) (float64, error) {
	slowest := make([]float64, o.rounds)
	for i := range o.rounds * joinsPerRound {
		took, err := timeJoin(addr)
		if err = errors.Join(err, pause(ctx, o.timing.window)); err != nil {
			return 0, err
		}
		slowest[i/joinsPerRound] = max(slowest[i/joinsPerRound], took.Seconds())
	}
	return median(slowest), nil
}

func timeJoin(addr address) (time.Duration, error) {
	nc, err := nats.Connect(addr.String(), nats.UserInfo("member", benchPassword))
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	began := time.Now()
	_, err = nc.SubscribeSync("room.lobby")
	err = errors.Join(err, nc.FlushTimeout(2*time.Minute), nc.LastError())
	return time.Since(began), err
}
