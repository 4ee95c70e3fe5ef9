//go:build integration

package deploy

import (
	"fmt"
	"github.com/trellismq/trellis/test/kit/howto"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestScenario(t *testing.T) {
	t.Run("spec 10 scenario 23 container image and service manager", func(t *testing.T) {
		doc := howto.Follow(t, 23)
		t.Run("image", func(t *testing.T) { testImage(t, doc.Dir(t)) })
		t.Run("unit", func(t *testing.T) { testUnit(t, doc.Dir(t)) })
		t.Run("unit of nats-server", testUsualUnit)
	})
}

// withDocker puts docker, or rather what stands in for it, onto a machine, with the
// small variant of the image.
func (m *machine) withDocker(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", imageRoot(t), filepath.Join(m.folder, "image")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s := stages(t)["small"]
	user, group, _ := strings.Cut(s.user, ":")
	m.write("/etc/image", fmt.Sprintf("root=/run/machine/image user=%s group=%s folder=%s environment='%s' entrypoint='%s'\n",
		user, group, s.folder, strings.Join(s.environment, " "), strings.Join(s.entryPoint, " ")))
	m.copy("/usr/local/bin/docker", "test/process/deploy/testdata/docker")
}

func testImage(t *testing.T, d *howto.Dir) {
	long(t)
	d.KeepPorts = true // the machine has its own network
	m := bootBare(t)
	m.withDocker(t)
	t.Run("its file serves clients and monitoring", func(t *testing.T) {
		m.run(d.Script("--name main"))
		m.logs("/run/docker/main.log", "Using configuration file: /etc/trellis/trellis.conf")
		m.logs("/run/docker/main.log", "Starting http monitor on 0.0.0.0:8222")
		m.logs("/run/docker/main.log", "Listening for client connections on 0.0.0.0:4222")
		m.logs("/run/docker/main.log", "Listening for route connections on 0.0.0.0:6222")
		m.logs("/run/docker/main.log", "[WRN] The route password is the container image's published default")
		m.logs("/run/docker/main.log", "Server is ready")
		if varz := m.run("curl -sS http://localhost:8222/varz"); !strings.Contains(varz, `"max_payload": 1048576`) {
			t.Errorf("varz: %s", varz)
		}
	})
	t.Run("it is not root", func(t *testing.T) {
		if uid := strings.TrimSpace(m.run("ps -o uid= -p $(cat /run/docker/main.pid)")); uid != "10001" {
			t.Errorf("runs as %s", uid)
		}
	})
	t.Run("flags go over its file", func(t *testing.T) {
		m.run("docker run -d --name two IMAGE -p 4223 -m 8223 --cluster '' -DV")
		m.logs("/run/docker/two.log", "Using configuration file: /etc/trellis/trellis.conf")
		m.logs("/run/docker/two.log", "Starting http monitor on 0.0.0.0:8223")
		m.logs("/run/docker/two.log", "[DBG]   Go build:")
		m.logs("/run/docker/two.log", "Listening for client connections on 0.0.0.0:4223")
	})
	for i, flags := range []string{"-js", "--user a --pass b"} {
		t.Run("it is a single server with "+flags, func(t *testing.T) { // port 6222 is taken
			name := fmt.Sprint("single", i)
			m.run("docker run -d --name " + name + " IMAGE -p 4230 -m 8230 " + flags)
			m.logs("/run/docker/"+name+".log", "Server is ready")
			m.run("docker stop " + name)
		})
	}
	m.write("/etc/own.conf", d.File("/etc/own.conf"))
	m.write("/etc/own.toml", "port = 4000\nhttp = 8224\n")
	for i, c := range []struct{ file, command string }{
		{"own.conf", "-c /conf/own.conf"},
		{"own.conf", "nats-server --config /conf/own.conf"},
		{"own.toml", "trellis -config=/conf/own.toml"},
	} {
		t.Run("another file replaces its: "+c.command, func(t *testing.T) {
			name := fmt.Sprint("own", i)
			variant := strings.NewReplacer("--name own", "--name "+name,
				"-c /conf/own.conf", c.command, "own.conf", c.file)
			m.run(variant.Replace(d.Script("--name own")))
			log := "/run/docker/" + name + ".log"
			m.logs(log, "Listening for client connections on 0.0.0.0:7222")
			m.logs(log, "Using configuration file: /conf/"+c.file)
			m.logs(log, "Starting http monitor on 0.0.0.0:8224")
			m.run("docker stop " + name)
			m.logs(log, "Server Exiting..")
		})
	}
	t.Run("it runs as nats-streaming-server", func(t *testing.T) {
		m.run("docker run -d --name stan IMAGE nats-streaming-server -p 4250 -st file -dir /tmp/stan")
		m.logs("/run/docker/stan.log", "STREAM: Streaming Server is ready")
		for _, program := range []string{"nats-streaming-server", "/nats-streaming-server"} {
			if version := m.run("docker exec stan " + program + " -v"); !strings.Contains(version, "version 0.25.6") {
				t.Errorf("%s -v printed %q", program, version)
			}
		}
		m.run("docker stop stan")
	})
	t.Run("a file that is not there is said", func(t *testing.T) {
		out, err := m.command(t.Context(), "docker run --rm IMAGE -c /x").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "open /x: no such file or directory") {
			t.Errorf("error %v, output %q", err, out)
		}
	})
	t.Run("commands", func(t *testing.T) {
		if seed := m.run("docker run --rm IMAGE nkey -gen user"); !strings.HasPrefix(seed, "SU") {
			t.Errorf("generated %q", seed)
		}
	})
	t.Run("signals by the name of nats-server", func(t *testing.T) {
		m.run(d.Script("--signal reload=1"))
		m.logs("/run/docker/main.log", "Reloaded server configuration")
		// The end of the first process ends the one that signals, at times before its own end.
		_ = m.command(t.Context(), d.Script("--signal ldm=1")).Run()
		m.logs("/run/docker/main.log", "Entering lame duck mode, stop accepting new clients")
		m.logs("/run/docker/main.log", "Server Exiting..")
	})
	// The containers share one network, so only one at a time has the default route port.
	m.write("/etc/secret.conf", "password: secret\n")
	for i, c := range []struct{ password, options string }{
		{"T0pS3cr3t", ""},
		{"secret", "-e TRELLIS_ROUTE_PASSWORD=secret"},
		{"secret", "-v /etc/secret.conf:/etc/trellis/route-password.conf"},
	} {
		t.Run("routes alone join a cluster "+c.options, func(t *testing.T) {
			seed, joiner := fmt.Sprint("seed", i), fmt.Sprint("joiner", i)
			variant := strings.NewReplacer("seed", seed, "joiner", joiner,
				"-e TRELLIS_ROUTE_PASSWORD=secret", c.options, "ruser:secret", "ruser:"+c.password)
			m.run(variant.Replace(d.Script("--name seed")))
			m.run(variant.Replace(d.Script("--name joiner")))
			m.logs("/run/docker/"+joiner+".log", "Route connection created")
			for _, port := range []string{"8240", "8222"} {
				m.run("timeout 30 sh -c 'until curl -s localhost:" + port + "/routez | grep -q remote_id; do sleep 0.1; done'")
			}
			warned := strings.Contains(m.run("docker logs "+joiner), "published default")
			if warned != (c.options == "") {
				t.Errorf("warned of the default password: %v", warned)
			}
			m.run("docker stop " + seed + "; docker stop " + joiner)
		})
	}
}

// A shell would be a program beside the broker's.
func TestImageHasNoShell(t *testing.T) {
	long(t)
	var programs []string
	err := filepath.WalkDir(imageRoot(t), func(path string, item os.DirEntry, err error) error {
		if err != nil || !item.Type().IsRegular() {
			return err
		}
		info, err := item.Info()
		if err == nil && info.Mode()&0o111 != 0 {
			programs = append(programs, filepath.Base(path))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(programs) != 1 || programs[0] != "trellis" {
		t.Errorf("programs in the image: %v", programs)
	}
}
