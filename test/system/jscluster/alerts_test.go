//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// A trouble is the cause of an alert.
type trouble struct {
	// unseen says why no server can see it. unseenAlone says why a single server cannot.
	unseen, unseenAlone string
	// configure runs before the servers start, and may be nil.
	configure func(s *alertSite)
	// plant causes it on the last server, and returns the function that takes doctor's step.
	plant func(s *alertSite) (mend func())
	// finding and step are parts of the finding's name with its summary, and of its advice. LAST is the last server.
	finding, step string
	severity      severity
}

type severity string

const (
	warning severity = ""
	failure severity = "failure" // doctor exits with 1
	note    severity = "note"
)

func TestDoctorNamesTheCauseOfEachAlert(t *testing.T) {
	rules, err := os.ReadFile("../../../deploy/prometheus/alerts.yml")
	check(t, err)
	troubles := alertTroubles()
	for _, match := range regexp.MustCompile(`(?m)^\s*- alert: (\w+)`).FindAllSubmatch(rules, -1) {
		rule := string(match[1])
		tr, known := troubles[rule]
		delete(troubles, rule)
		t.Run(rule, func(t *testing.T) {
			if !known {
				t.Fatal("the rule has neither a trouble nor a reason why a server cannot see it")
			}
			tr.run(t)
		})
	}
	for rule := range troubles {
		t.Errorf("alerts.yml has no rule %s", rule)
	}
}

func (tr trouble) run(t *testing.T) {
	if tr.unseen != "" {
		t.Log(tr.unseen)
		return
	}
	for _, size := range []int{1, 3} {
		if size == 1 && tr.unseenAlone != "" {
			t.Log(tr.unseenAlone)
			continue
		}
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { tr.plantAndMend(startAlertSite(t, size, tr.configure)) })
		})
	}
}

func (tr trouble) plantAndMend(s *alertSite) {
	s.awaitNothing()
	mend := tr.plant(s)
	want := strings.ReplaceAll(tr.finding, "LAST", s.last.Name)
	step := strings.ReplaceAll(tr.step, "LAST", s.last.Name)
	var found printedFinding
	result := s.awaitDoctor(want+", with the step "+step, func(r printedResult) bool {
		i := slices.IndexFunc(r.Findings, func(f printedFinding) bool {
			return strings.Contains(f.Name+" "+f.Summary, want) && strings.Contains(f.Advice, step)
		})
		if i >= 0 {
			found = r.Findings[i]
		}
		return i >= 0
	})
	if result.OK == (tr.severity == failure) || found.Warning != (tr.severity == warning) {
		s.t.Errorf("want the severity %q, but doctor says %+v", tr.severity, result)
	}
	if tr.severity != failure && !s.failsHealthz {
		if h := s.sys.healthz(s.last); h.Status != "ok" {
			s.t.Errorf("the health check fails: %s", h.Error)
		}
	}
	mend()
	s.awaitDoctor("the end of "+want, func(r printedResult) bool {
		remains := func(f printedFinding) bool { return f.Warning || f.Name == found.Name && tr.severity != warning }
		return r.OK && !slices.ContainsFunc(r.Findings, remains)
	})
}

// printedResult is what `trellis doctor --json` prints.
type printedResult struct {
	OK       bool
	Findings []printedFinding
}

type printedFinding struct {
	Name, Server, Summary, Advice string
	Warning                       bool
}

// alertSite is a server or a cluster. Doctor asks the first server, and troubles are planted on the last one.
type alertSite struct {
	*cluster
	first, last  *testcluster.Server
	sys, app     *client // app is connected to the last server
	faults       faults  // of the last server
	failsHealthz bool
	// comparesFiles keeps the warnings of differing sections. Most troubles are configured on one server.
	comparesFiles bool
	// meanwhile runs before each request to doctor, unless it is nil.
	meanwhile func()
	addr      string // that configure has chosen
	others    []*testcluster.Server
}

func startAlertSite(t *testing.T, size int, configure func(*alertSite)) *alertSite {
	c := reserveCluster(t, size)
	s := &alertSite{cluster: c, first: c.Servers[0], last: c.Servers[size-1]}
	s.first.Settings.Standalone = size == 1
	if configure != nil {
		configure(s)
	}
	c.start()
	s.sys = connect(t, s.first, "sys")
	s.app = connect(t, s.last, "app")
	return s
}

// awaitDoctor asks for as long as the slowest warning takes to end.
func (s *alertSite) awaitDoctor(what string, ok func(printedResult) bool) (r printedResult) {
	s.t.Helper()
	began := time.Now()
	for pause := time.Second; time.Since(began) < 20*time.Minute; pause = min(2*pause, 30*time.Second) {
		if s.meanwhile != nil {
			s.meanwhile()
		}
		r = s.diagnose()
		if ok(r) {
			return r
		}
		time.Sleep(pause)
	}
	text, _ := json.Marshal(r)
	s.t.Fatalf("waited for %s, but doctor says %s", what, text)
	return r
}

// diagnose asks doctor. It gives a follower a moment to get the latest change of the metadata, as after a reload.
func (s *alertSite) diagnose() printedResult {
	s.t.Helper()
	catchesUp := func(f printedFinding) bool { return f.Name == "metadata" && strings.HasPrefix(f.Summary, "heals") }
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		var r printedResult
		check(s.t, doctorClient{s.sys}.ask(doctor.Check.Name(), doctor.Request{}, &r))
		r.Findings = slices.DeleteFunc(r.Findings, func(f printedFinding) bool {
			return isOpenPeerPort(f.Summary) || !s.comparesFiles && strings.HasPrefix(f.Summary, "differs between")
		})
		if !slices.ContainsFunc(r.Findings, catchesUp) || time.Since(began) > 5*time.Second {
			return r
		}
	}
}

func (s *alertSite) awaitNothing() {
	s.t.Helper()
	s.awaitDoctor("no findings", func(r printedResult) bool { return r.OK && len(r.Findings) == 0 })
}

// add adds options to the last server.
func (s *alertSite) add(format string, args ...any) {
	s.last.Settings.Config += "\n" + fmt.Sprintf(format, args...) + "\n"
}

// edit replaces a text in the configuration of the last server.
func (s *alertSite) edit(old, next string) {
	s.t.Helper()
	if !strings.Contains(s.last.Settings.Config, old) {
		s.t.Fatalf("the configuration lacks %q", old)
	}
	s.last.Settings.Config = strings.Replace(s.last.Settings.Config, old, next, 1)
}

func (s *alertSite) reload(old, next string) {
	s.t.Helper()
	s.edit(old, next)
	s.last.Reload()
}

func (s *alertSite) restart() {
	s.last.Stop()
	s.last.Start()
	s.sys = connect(s.t, s.first, "sys")
}

// createHere creates a stream with one copy, on the last server.
func (s *alertSite) createHere(name, more string) {
	s.t.Helper()
	s.app.must("STREAM.CREATE."+name, streamConfig(name, 1, on(s.last.Name)+more), nil)
}

// store publishes n messages to a stream, and waits until it has stored them.
func (s *alertSite) store(stream string, n, size int) {
	s.t.Helper()
	body := make([]byte, size)
	for range n - 1 {
		check(s.t, s.app.nc.Publish(stream+".x", body))
	}
	_, err := s.app.Publish(s.app.ctx, stream+".x", body)
	check(s.t, err)
}

func (s *alertSite) putConsumer(stream, name, more string) {
	s.t.Helper()
	const format = `{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit"%s}}`
	s.app.must("CONSUMER.CREATE."+stream+"."+name, fmt.Sprintf(format, stream, name, more), nil)
}
