//go:build integration

package deploy

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
)

// The tests of this file do not run in parallel, because the pages publish the same ports.

const composeServers = "nats://127.0.0.1:4222,nats://127.0.0.1:4223,nats://127.0.0.1:4224"

// withoutBuild leaves out the flag of a command that would pull the Dockerfile's base image.
func withoutBuild(script string) string { return strings.Replace(script, " --build", "", 1) }

// tagForCompose gives an image the names that "docker compose build" would.
func (term *terminal) tagForCompose(image string) {
	term.t.Helper()
	term.run("for n in 1 2 3; do docker tag " + image + " trellis-trellis-$n; done")
}

// startCompose follows the page up to a healthy cluster, and leaves the terminal in the folder of the compose file.
func startCompose(t *testing.T) *terminal {
	term := openTerminal(t, "docker")
	term.loadImage("trellis:latest", imageRoot(t))
	term.tagForCompose("trellis")
	term.run("chmod -R a+rX deploy/compose")
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	if files.Max < 65536 { // an engine without CAP_SYS_RESOURCE cannot raise it
		term.run(fmt.Sprintf("sed -i 's/nofile: 65536/nofile: %d/' deploy/compose/compose.yaml", files.Max))
	}
	start := term.documented("cd deploy/compose",
		`echo "TRELLIS_ROUTE_PASSWORD=$(openssl rand -hex 16)" >.env`,
		"docker compose up --build --detach --wait")
	term.run(withoutBuild(start))
	term.folder = filepath.Join(term.folder, "deploy", "compose")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := term.try("docker ps --all; docker compose logs --tail 40")
			t.Log(out)
		}
		term.run("docker compose down --volumes --timeout 1")
	})
	return term
}

func TestDockerComposeKeepsEveryMessageThroughItsDocumentedChanges(t *testing.T) {
	term := startCompose(t)
	tr := term.startTraffic(term.connect(composeServers), 3)
	forEachServer := func(script string) {
		for _, n := range []string{"1", "2", "3"} {
			term.run(strings.ReplaceAll(script, "trellis-1", "trellis-"+n))
		}
	}

	t.Log("a reload, after which the servers still return from a reboot")
	term.run("echo 'max_connections: 101' >>config/trellis.conf")
	forEachServer(term.documented("docker compose exec trellis-1 trellis config reload --socket /tmp/admin.sock"))
	for port := 8222; port <= 8224; port++ {
		term.await(fmt.Sprintf("curl -sS 127.0.0.1:%d/varz | tr -d ' '", port), `"max_connections":101`)
	}
	term.run("restart_docker")
	term.await("docker ps --quiet --filter health=healthy | wc -l", "3")
	tr.awaitProgress()

	t.Log("an upgrade")
	term.run("docker commit --change 'LABEL upgraded=1' $(docker create trellis) upgraded")
	term.tagForCompose("upgraded")
	forEachServer(withoutBuild(term.documented("docker compose up --build --detach --wait trellis-1")))
	term.await("docker ps --quiet --filter health=healthy --filter label=upgraded | wc -l", "3")
	tr.finish()

	t.Log("TLS, on the same volumes")
	trust := makeCertificate(t, filepath.Join(term.folder, "tls"), "trellis-1", "trellis-2", "trellis-3", "localhost")
	term.follow("echo COMPOSE_FILE=compose.yaml:compose.tls.yaml >>.env", "docker compose up --detach --wait")
	term.follow("docker compose down")
	term.run("docker compose up --detach --wait")
	term.expectOrders(term.connect("tls://localhost:4222", trust, nats.Secure()), tr.acknowledged.Load())
}

func TestDockerRunsTheCommandsOfThePageAboutContainers(t *testing.T) {
	const page = "docs/guides/daemon/containers.md"
	term := openTerminal(t, "docker")
	term.loadImage("trellis:latest", imageRoot(t))
	t.Cleanup(func() { term.run("docker rm --force main second third") })
	term.write("nats-server.conf", "max_connections: 101\n")
	for _, s := range steps(readFile(t, page)) {
		for _, c := range s.commands {
			if strings.HasPrefix(c.script, "docker build ") {
				continue
			}
			out := term.run(strings.Replace(c.script, "-v /etc/", "-v $PWD/", 1))
			if !matches(c.output, out) {
				t.Errorf("%s:%d: %s\nprinted:\n%s\nthe page says:\n%s", page, c.line, c.script, out, c.output)
			}
		}
	}
	term.await("curl -sS $(docker inspect -f {{.NetworkSettings.IPAddress}} third):8334/varz | tr -d ' '",
		`"max_connections":101`)
}
