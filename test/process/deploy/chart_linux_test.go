//go:build integration

package deploy

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// objectFolder is where the files of a ConfigMap or Secret are on the machine.
func objectFolder(kind, name string) string { return "/tmp/objects/" + kind + "/" + name }

// claimFolder is where the files of a PersistentVolumeClaim are on the machine.
func claimFolder(name string) string { return "/tmp/claims/" + name }

// chartContainers does the kubelet's work for the pods of a rendered chart: it creates their volumes on a machine, runs
// their init containers, and resolves their variables. The files of a plugin's image are in /tmp/images/IMAGE.
func chartContainers(t *testing.T, m *machine, objects map[string]object) []*container {
	t.Helper()
	for _, o := range objects {
		for key, value := range o.Data {
			if o.Kind == "Secret" {
				decoded, err := base64.StdEncoding.DecodeString(value)
				if err != nil {
					t.Fatal(err)
				}
				value = string(decoded)
			}
			m.write(objectFolder(o.Kind, o.Metadata.Name)+"/"+key, value)
		}
	}
	var statefulSet object
	for _, o := range objects {
		if o.Kind == "StatefulSet" {
			statefulSet = o
		}
	}
	set := statefulSet.Spec
	spec := set.Template.Spec.Containers[0]
	var containers []*container
	for i := range set.Replicas {
		name := fmt.Sprint(statefulSet.Metadata.Name, "-", i)
		c := &container{name: name, host: name + "." + set.ServiceName + ".shop.svc.cluster.local", args: spec.Args}
		c.env = podEnvironment(m, name, spec)
		volumes := podVolumes(m, name, statefulSet)
		for _, init := range set.Template.Spec.InitContainers {
			m.runInitContainer(init, volumes)
		}
		for _, v := range spec.VolumeMounts {
			c.mounts = append(c.mounts, mount{volumes[v.Name], v.MountPath, v.ReadOnly})
		}
		get := func(p probe) func() error {
			return func() error { return c.get(spec.port(p.HTTPGet.Port), p.HTTPGet.Path) }
		}
		c.health, c.ready, c.live = get(spec.StartupProbe), get(spec.ReadinessProbe), get(spec.LivenessProbe)
		c.stop = func() {
			if err := c.exec(spec.Lifecycle.PreStop.Exec.Command...); err != nil {
				t.Fatal(err)
			}
			c.signal("TERM")
		}
		containers = append(containers, c)
	}
	return containers
}

// podVolumes returns the folders of a pod's volumes by name.
func podVolumes(m *machine, pod string, set object) map[string]string {
	folders := map[string]string{}
	writable := func(name, folder string) {
		folders[name] = folder
		const fsGroup = "install -d -m 2775 %s && chgrp -R 10001 %[1]s && chmod -R g+rwX %[1]s"
		m.run(fmt.Sprintf(fsGroup, folder))
	}
	for _, claim := range set.Spec.VolumeClaimTemplates {
		writable(claim.Metadata.Name, claimFolder(claim.Metadata.Name+"-"+pod))
	}
	for _, v := range set.Spec.Template.Spec.Volumes {
		switch {
		case v.ConfigMap.Name != "":
			folders[v.Name] = objectFolder("ConfigMap", v.ConfigMap.Name)
		case v.Secret.SecretName != "":
			folders[v.Name] = objectFolder("Secret", v.Secret.SecretName)
		case v.Claim.Name != "":
			writable(v.Name, claimFolder(v.Claim.Name))
		default:
			writable(v.Name, "/tmp/volumes/"+pod+"/"+v.Name)
		}
	}
	return folders
}

// podEnvironment resolves a container's variables. $(NAME) refers to an earlier one.
func podEnvironment(m *machine, pod string, spec containerSpec) (env []string) {
	var references []string
	for _, variable := range spec.Env {
		value := strings.NewReplacer(references...).Replace(variable.Value)
		if variable.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = pod
		} else if secret := variable.ValueFrom.SecretKeyRef; secret.Name != "" {
			value = m.read(objectFolder("Secret", secret.Name) + "/" + secret.Key)
		}
		references = append(references, "$("+variable.Name+")", value)
		env = append(env, variable.Name+"="+value)
	}
	return env
}

// runInitContainer runs a command with the machine's programs, and the paths of the image and its one volume.
func (m *machine) runInitContainer(spec containerSpec, volumes map[string]string) {
	var command []string
	for _, word := range spec.Command {
		if volume := spec.VolumeMounts[0]; word == volume.MountPath {
			word = volumes[volume.Name]
		} else if strings.HasPrefix(word, "/") {
			word = "/tmp/images/" + spec.Image + word
		}
		command = append(command, word)
	}
	m.run("unshare --setuid=10001 --setgid=10001 " + words(command...))
}

func TestChartClusterWithDefaultValues(t *testing.T) {
	long(t)
	need(t, "helm", "curl")
	t.Parallel()
	m := bootBare(t)
	cl := newCluster(m, chartContainers(t, m, render(t)))
	cl.coldStart()
	cl.expectAllOrders()
	password := m.read(objectFolder("Secret", "trellis-routes") + "/password")
	for _, c := range cl.containers {
		shown := m.read(c.log()) + m.run("curl -sS http://"+c.address+":8222/{varz,routez}")
		if len(password) < 32 || strings.Contains(shown, password) {
			t.Errorf("the route password %q is short, or %s shows it:\n%s", password, c.name, shown)
		}
	}
}

func TestChartClusterSurvivesFailuresAndRestarts(t *testing.T) {
	long(t)
	need(t, "helm", "mosquitto_pub")
	t.Parallel()
	m := bootBare(t)
	// What docs/guides/daemon/kubernetes.md creates beside the chart.
	execute(t, top, "install", "-D", "-m", "644", documentedFile(t, "users.conf"),
		m.at(objectFolder("Secret", "trellis-users")+"/trellis.conf"))
	trust := makeCertificate(t, m.at(objectFolder("Secret", "trellis-tls")), "*.trellis-headless.shop.svc.cluster.local")
	m.copy(objectFolder("ConfigMap", "redact")+"/redact.wasm", "examples/guests/redact/redact.wasm")
	const plugin = "/tmp/images/registry.example.com/badge:1/plugin/"
	m.copy(plugin+"badges.txt", "examples/auth-badge/badges.txt")
	execute(t, top, "env", "CGO_ENABLED=0", "go", "build", "-ldflags=-s -w",
		"-o", filepath.Join(m.folder, plugin, "badge"), "./examples/auth-badge/plugin")

	objects := render(t, "-f", documentedFile(t, "values.yaml"))
	cl := newCluster(m, chartContainers(t, m, objects), trust, nats.UserInfo("app", "s3cret"))
	cl.coldStart()
	cl.expectRouteTLS()
	cl.expectPluginsAndProtocols(objects)
	cl.survivesFailuresAndRestarts()
}

// expectPluginsAndProtocols publishes over each of the Service's ports, and receives the messages on another server.
func (cl *cluster) expectPluginsAndProtocols(objects map[string]object) {
	m, t := cl.m, cl.m.t
	t.Helper()
	address := map[string]string{}
	for _, p := range objects["Service/trellis"].Spec.Ports {
		port := objects["StatefulSet/trellis"].Spec.Template.Spec.Containers[0].port(p.TargetPort)
		address[p.Name] = fmt.Sprint(cl.containers[0].address, ":", port)
	}
	reader, _ := cl.connect(cl.containers[1])
	defer reader.Close()
	arrives := func(subject, want string, publish func()) {
		t.Helper()
		sub := natsgo.Subscribe(t, reader, subject)
		m.eventually(subject+" arrives", func() error { // once the subscription has reached the other servers
			publish()
			message, err := sub.NextMsg(natsgo.Patience / 100)
			if err == nil && string(message.Data) != want {
				t.Errorf("got %s on %s, want %s", message.Data, subject, want)
			}
			return err
		})
	}
	const order, masked = `{"card":"4111"}`, `{"card":"***"}` // by the WASM transform

	guest, _ := cl.connect(cl.containers[0], nats.UserInfo("carol", "1234-5678")) // known to the process plugin
	defer guest.Close()
	arrives("door.open", "front", func() { natsgo.Publish(t, guest, "door.open", "front") })

	browser := natsgo.Connect(t, "wss://"+address["websocket"], cl.options...)
	defer browser.Close()
	arrives("orders.browser", masked, func() { natsgo.Publish(t, browser, "orders.browser", order) })

	arrives("orders.device", masked, func() {
		m.run("mosquitto_pub -L mqtt://app:s3cret@" + address["mqtt"] + "/orders/device -m " + quote(order))
	})

	m.write("/tmp/leaf.conf", `listen: "127.0.0.1:4222"
		leafnodes { remotes: [{ url: "nats://app:s3cret@`+address["leafnodes"]+`" }] }`)
	m.run("setsid -f trellis -c /tmp/leaf.conf -P /tmp/leaf.pid >/tmp/leaf.log 2>&1")
	m.logs("/tmp/leaf.log", "Server is ready")
	arrives("orders.leaf", masked, func() { m.run("trellis pub -s 127.0.0.1 orders.leaf " + quote(order)) })
	m.run("kill $(cat /tmp/leaf.pid)")
}
