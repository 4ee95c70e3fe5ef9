//go:build integration

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestChartSingleServerEncryptsWithTheSecretsKeyAndReloadsIt(t *testing.T) {
	long(t)
	need(t, "helm")
	t.Parallel()
	m := bootBare(t)
	secret := objectFolder("Secret", "own") + "/trellis.conf"
	const config = `jetstream { key: "a long random text", store_dir: "/tmp/elsewhere" }
		authorization { user: app, password: %s }`
	m.write(secret, fmt.Sprintf(config, "one"))
	objects := render(t, "--set", "replicas=1,configSecret=own,persistence.existingClaim=old,metrics.prefix=nats")
	c := newCluster(m, chartContainers(t, m, objects)).containers[0]
	c.start()
	m.eventually("the server is healthy", c.health)
	login := func(password string) string { return " -s " + c.address + " -user app -pass " + password }
	withLogin := func(command, password string) string { return strings.Replace(command, " -raw", login(password), 1) }
	m.run(withLogin(createOrders, "one"))
	m.expect(withLogin(`trellis request -raw orders.new '{"item": "tea"}'`, "one")+` | grep -c '"seq":1'`, "1")
	m.expect("grep -rl -e orders.new -e '\"tea\"' "+claimFolder("old")+" | wc -l", "0")
	m.run("trellis health http://" + c.address + ":8222/metrics | grep '^nats_stream_total_messages'")

	m.write(secret, fmt.Sprintf(config, "two"))
	m.logs(c.log(), "Reloaded server configuration")
	m.run("trellis pub" + login("two") + " a b")

	c.kill()
	m.run("rm -r /tmp/volumes/*/tmp/*")
	c.start()
	m.eventually("the server is healthy again", c.health)
	m.run(withLogin(firstOrder, "two") + " | grep eyJpdGVtIjogInRlYSJ9")
}

func TestChartJoinsTwoReleasesByGateways(t *testing.T) {
	long(t)
	need(t, "helm")
	t.Parallel()
	m := bootBare(t)
	execute(t, top, "install", "-D", "-m", "644", documentedFile(t, "keys.conf"),
		m.at(objectFolder("Secret", "trellis-keys")+"/trellis.conf"))
	release := func(name, other string) *container {
		values := "replicas=1,fullnameOverride=%[1]s,cluster.name=%[1]s,serverNamePrefix=%[1]s-," +
			"gateway.advertise=$(POD_NAME).%[1]s-headless.shop.svc.cluster.local:7222,gateway.gateways[0].name=%[2]s," +
			"gateway.gateways[0].urls[0]=nats://%[2]s-0.%[2]s-headless.shop.svc.cluster.local:7222"
		objects := render(t, "-f", documentedFile(t, "east.yaml"), "--set", fmt.Sprintf(values, name, other),
			"--set", "config=accounts { SYS {} }\nsystem_account: SYS")
		return chartContainers(t, m, objects)[0]
	}
	east, west := release("east", "west"), release("west", "east")
	cl := newCluster(m, []*container{east, west})
	east.start()
	west.start()
	cl.awaitHealth(east, west)
	reader, _ := cl.connect(west)
	defer reader.Close()
	writer, _ := cl.connect(east)
	defer writer.Close()
	sub := natsgo.Subscribe(t, reader, "news")
	m.eventually("a message crosses", func() error {
		natsgo.Publish(t, writer, "news", "x")
		_, err := sub.NextMsg(natsgo.Patience / 100)
		return err
	})
	if name := writer.ConnectedServerName(); name != "east-east-0" {
		t.Errorf("the server's name is %s", name)
	}
	info := m.run("exec 3<>/dev/tcp/" + east.address + "/7222 && head -n 1 <&3")
	if !strings.Contains(info, `"auth_required":true`) {
		t.Errorf("the gateway asks for no password: %s", info)
	}
}

// fillOfficialClaims runs nats-server as the official chart does, stores orders, and stops it. It returns their number.
func (m *machine) fillOfficialClaims(replicas int) int {
	t := m.t
	t.Helper()
	m.withPredecessor(t)
	old := &cluster{m: m, options: []nats.Option{nats.SetCustomDialer(m), nats.NoReconnect()}}
	for i := range replicas {
		c := &container{m: m, name: fmt.Sprint("nats-", i), address: fmt.Sprint("127.0.0.", 21+i)}
		c.health = func() error { return c.get(8222, "/healthz") }
		old.containers = append(old.containers, c)
		flags := fmt.Sprintf("-n %s -a %s -m 8222 -js -sd %s", c.name, c.address, claimFolder("nats-js-"+c.name))
		if replicas > 1 {
			flags += " --cluster_name nats --cluster nats://" + c.address + ":6222" +
				" --routes nats://127.0.0.21:6222,nats://127.0.0.22:6222,nats://127.0.0.23:6222"
		}
		m.run("setsid -f nats-server -P /tmp/old-" + c.name + ".pid " + flags + " >/tmp/old-" + c.name + ".log 2>&1")
	}
	old.awaitHealth(old.containers...)
	old.createOrders()
	for _, c := range old.containers {
		m.run("kill $(cat /tmp/old-" + c.name + ".pid)")
		m.logs("/tmp/old-"+c.name+".log", "Server Exiting")
	}
	m.run("while pgrep -x -r R,S,D nats-server >/dev/null; do sleep 0.1; done")
	return old.published
}

func TestChartImportsTheClaimsOfTheOfficialChart(t *testing.T) {
	long(t)
	need(t, "helm")
	t.Parallel()
	for replicas, values := range map[int]string{1: "replicas=1,env=null", 3: "replicas=3"} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			t.Parallel()
			m := bootBare(t)
			published := m.fillOfficialClaims(replicas)
			cl := newCluster(m, chartContainers(t, m, render(t, "-f", documentedFile(t, "changeover.yaml"), "--set", values)))
			cl.published = published
			for _, c := range cl.containers {
				c.start()
			}
			cl.awaitHealth(cl.containers...)
			cl.expectAllOrders()
		})
	}
}
