package differential

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// This file compares the values that leaders and followers report in /jsz.

const hour = `3600000000000`

// followedConsumers are the settings of the consumers of each stream. All have three replicas on both servers.
var followedConsumers = map[string]string{
	"plain":      ``,
	"filtered":   `,"filter_subject":"STREAM.a"`,
	"once":       `,"max_deliver":1`,
	"twice":      `,"max_deliver":2`,
	"cumulative": `,"ack_policy":"all","ack_wait":` + hour,
	"paused":     `,"pause_until":"2200-01-01T00:00:00Z"`,
	"resumed":    `,"pause_until":"2001-01-01T00:00:00Z"`,
	"push":       `,"deliver_subject":"unheard.STREAM"`,
	"bound":      `,"deliver_subject":"heard.STREAM","max_ack_pending":2`,
	"pinned":     `,"priority_policy":"pinned_client","priority_groups":["g"],"priority_timeout":` + hour,
	"overflow":   `,"priority_policy":"overflow","priority_groups":["g"]`,
	"waiting":    `,"deliver_policy":"new"`,
}

// followedStreams are the settings of the streams that get those consumers.
var followedStreams = map[string]string{
	"file": ``, "memory": `,"storage":"memory"`, "limited": `,"max_msgs":5,"first_seq":100`,
}

// fillForFollowers adds streams and consumers in many states to a cluster.
func fillForFollowers(desk tenant) {
	desk.Helper()
	natsgo.Subscribe(desk.T, desk.nc, "heard.*")
	for stream, settings := range followedStreams {
		desk.stream(stream, `,"num_replicas":3`+settings)
		desk.awaitInterest(stream + ".a")
		desk.publish(stream, 7)
		for name, settings := range followedConsumers {
			desk.consumer(stream, name, strings.ReplaceAll(settings, "STREAM", stream))
			desk.await("CONSUMER.INFO."+stream+"."+name, "", hasCurrent(2))
		}
		pull := apiPrefix + "CONSUMER.MSG.NEXT." + stream + "."
		desk.awaitInterest(pull+"plain", pull+"once", pull+"twice", pull+"cumulative", pull+"pinned", pull+"waiting")
		desk.fetch(stream, "plain", ack, leave, nak, leave)
		desk.fetch(stream, "once", ack, nak, leave)
		desk.fetch(stream, "twice", nak, leave)
		desk.fetch(stream, "cumulative", leave, ack, leave)
		_, err := desk.nc.Request(pull+"pinned", []byte(`{"group":"g"}`), server.Patience)
		desk.must(err)
		desk.must(desk.nc.PublishRequest(pull+"waiting", "heard.nothing", []byte("1")))
	}
}

// variableInReport matches the fields of a stream or consumer in /jsz whose values differ between two runs.
var variableInReport = regexp.MustCompile(`(raft_group|\.peer|pause_remaining|pinned_client_id)$`)

// reportsByRole returns the fields of each stream and consumer in /jsz, under keys such as "follower consumer S.C". The
// two followers share a key. Servers are named by their roles.
func (c *monitored) reportsByRole() (map[string]fieldSet, error) {
	reports := make(map[string]fieldSet)
	for i, site := range c.sites {
		page, err := getPage(site + "/jsz?consumers=1&config=1&raft=1")
		if err != nil {
			return nil, err
		}
		self := fmt.Sprint("n", i)
		var streams []any
		for _, account := range list(decode([]byte(page)), "account_details") {
			streams = append(streams, list(account, "stream_detail")...)
		}
		for _, stream := range streams {
			name := field(stream, "name")
			for _, consumer := range list(stream, "consumer_detail") {
				addReport(reports, self, fmt.Sprint("consumer ", name, ".", field(consumer, "name")), consumer)
			}
			delete(stream.(object), "consumer_detail")
			addReport(reports, self, fmt.Sprint("stream ", name), stream)
		}
	}
	return reports, nil
}

func addReport(reports map[string]fieldSet, self, name string, report any) {
	leader := field(report, "cluster", "leader")
	roles := map[string]string{`"n0"`: "<other>", `"n1"`: "<other>", `"n2"`: "<other>"}
	roles[encode(self)] = "<self>"
	roles[encode(leader)] = "<leader>"
	key := "follower " + name
	if leader == self {
		key = "leader " + name
	}
	if reports[key] == nil {
		reports[key] = make(fieldSet)
	}
	for path, values := range fieldsOf([]byte(encode(report))) {
		for _, value := range values {
			if variableInReport.MatchString(path) {
				value = "<variable>"
			} else if role, isServer := roles[value]; isServer {
				value = role
			}
			reports[key].insert(path, value)
		}
	}
}

// requireSameReports waits until both clusters report the same of every stream and consumer.
func requireSameReports(t *testing.T, clusters pair[*monitored]) {
	t.Helper()
	eventually(t, func() error {
		ours, err := clusters.trellis.reportsByRole()
		if err != nil {
			return err
		}
		theirs, err := clusters.reference.reportsByRole()
		if err != nil {
			return err
		}
		all := maps.Clone(ours)
		maps.Copy(all, theirs)
		if len(all) < 2*len(followedStreams)*len(followedConsumers) {
			return fmt.Errorf("there are only %d reports", len(all))
		}
		var found []string
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if err := compareFields(key, pair[fieldSet]{ours[key], theirs[key]}); err != nil {
				found = append(found, err.Error())
			}
		}
		if len(found) > 0 {
			time.Sleep(200 * time.Millisecond)
			return errors.New(strings.Join(found, "\n"))
		}
		return nil
	})
}

var backlogSeries = regexp.MustCompile(
	`(?m)^jetstream_consumer_num_pending\{.*consumer_name="unused".*is_consumer_leader="(\w+)".*\} (\d+)$`)

// requireBacklogOnce checks the consumer that has fetched none of its three messages. Only its leader has those in
// /metrics, and every server in /consumerz, from which the console of a single server shows the lag.
func (c *monitored) requireBacklogOnce(t *testing.T) {
	t.Helper()
	eventually(t, func() error {
		var series []string
		for _, site := range c.sites {
			page, err := getPage(site + "/metrics")
			if err != nil {
				return err
			}
			for _, match := range backlogSeries.FindAllStringSubmatch(page, -1) {
				series = append(series, match[1]+"="+match[2])
			}
			listed := fieldsOfPage(site + "/consumerz?search=unused")["consumers.*.num_pending"]
			if !slices.Equal(listed, []string{"3"}) {
				return fmt.Errorf("%s/consumerz has the backlog %q", site, listed)
			}
		}
		slices.Sort(series)
		if !slices.Equal(series, []string{"false=0", "false=0", "true=3"}) {
			return fmt.Errorf("the backlogs in /metrics are %q, by is_consumer_leader", series)
		}
		return nil
	})
}

func TestLeadersAndFollowersReportTheSameValues(t *testing.T) {
	t.Parallel()
	clusters := both(bothPrograms(t), func(program string) *monitored {
		return startMonitored(t, program, func(int) string { return "" })
	})
	for _, c := range []*monitored{clusters.trellis, clusters.reference} {
		fillForFollowers(tenantOf(t, c.servers[0], "desk"))
	}
	requireSameReports(t, clusters)
	clusters.trellis.requireBacklogOnce(t)
}
