//go:build integration

package deploy

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/trellismq/trellis/test/kit/installed"
)

const (
	chart          = "deploy/helm/trellis"
	kubernetesPage = "docs/guides/daemon/kubernetes.md"
	changeoverPage = "docs/guides/switching/kubernetes.md"
)

// object is a Kubernetes object, with the fields of all kinds that the tests read.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas                 int
		ServiceName              string `yaml:"serviceName"`
		PodManagementPolicy      string `yaml:"podManagementPolicy"`
		PublishNotReadyAddresses bool   `yaml:"publishNotReadyAddresses"`
		MaxUnavailable           int    `yaml:"maxUnavailable"`
		Ports                    []struct {
			Name       string
			TargetPort string `yaml:"targetPort"`
		}
		Template struct {
			Metadata struct{ Annotations map[string]string }
			Spec     podSpec
		}
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } } `yaml:"volumeClaimTemplates"`
	}
}

type podSpec struct {
	GracePeriod    int             `yaml:"terminationGracePeriodSeconds"`
	InitContainers []containerSpec `yaml:"initContainers"`
	Containers     []containerSpec
	Volumes        []struct {
		Name      string
		ConfigMap struct{ Name string } `yaml:"configMap"`
		Claim     struct {
			Name string `yaml:"claimName"`
		} `yaml:"persistentVolumeClaim"`
		Secret struct {
			SecretName string `yaml:"secretName"`
		}
	}
}

type containerSpec struct {
	Image         string
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
			SecretKeyRef struct{ Name, Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
		ReadOnly  bool   `yaml:"readOnly"`
	} `yaml:"volumeMounts"`
	StartupProbe   probe `yaml:"startupProbe"`
	ReadinessProbe probe `yaml:"readinessProbe"`
	LivenessProbe  probe `yaml:"livenessProbe"`
	Lifecycle      struct {
		PreStop struct{ Exec struct{ Command []string } } `yaml:"preStop"`
	}
}

type probe struct {
	HTTPGet          struct{ Path, Port string } `yaml:"httpGet"`
	PeriodSeconds    int                         `yaml:"periodSeconds"`
	FailureThreshold int                         `yaml:"failureThreshold"`
}

// port returns the number of a named port, or 0.
func (c containerSpec) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

// manifests renders the chart as the release trellis in the namespace shop.
func manifests(t *testing.T, flags ...string) string {
	t.Helper()
	return execute(t, top, "helm", append([]string{"template", "trellis", chart, "--namespace", "shop"}, flags...)...)
}

// render returns the objects of the manifests by KIND/NAME.
func render(t *testing.T, flags ...string) map[string]object {
	t.Helper()
	text := manifests(t, flags...)
	objects := map[string]object{}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var o object
		if err := decoder.Decode(&o); errors.Is(err, io.EOF) {
			return objects
		} else if err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		objects[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// documentedFile saves a file that a page about Kubernetes shows, and returns its path.
func documentedFile(t *testing.T, name string) string {
	t.Helper()
	for _, s := range steps(readFile(t, kubernetesPage) + readFile(t, changeoverPage)) {
		if s.path == name {
			path := filepath.Join(t.TempDir(), name)
			if err := os.WriteFile(path, []byte(s.text), 0o644); err != nil {
				t.Fatal(err)
			}
			return path
		}
	}
	t.Fatalf("no page shows %s", name)
	return ""
}

func TestChartPassesLint(t *testing.T) {
	long(t)
	t.Parallel()
	execute(t, top, "helm", "lint", "--strict", chart)
	execute(t, top, "helm", "lint", "--strict", chart, "-f", documentedFile(t, "values.yaml"))
}

func TestChartStartsInParallelAndStopsOneAtATime(t *testing.T) {
	long(t)
	t.Parallel()
	objects := render(t, "--set", "replicas=5,lameDuck.durationSeconds=300")
	set := objects["StatefulSet/trellis"].Spec
	if set.PodManagementPolicy != "Parallel" || !objects["Service/"+set.ServiceName].Spec.PublishNotReadyAddresses {
		t.Error("servers that are not ready cannot find each other")
	}
	if n := objects["PodDisruptionBudget/trellis"].Spec.MaxUnavailable; n != 1 {
		t.Errorf("%d servers may be evicted at once", n)
	}
	pod := set.Template.Spec
	duration := regexp.MustCompile(`lame_duck_duration: "(\d+)s"`).FindStringSubmatch(
		objects["ConfigMap/trellis"].Data["trellis.conf"])
	if seconds, _ := strconv.Atoi(duration[1]); seconds != 300 || pod.GracePeriod <= seconds {
		t.Errorf("lame duck mode takes %d s, and the pod is killed after %d s", seconds, pod.GracePeriod)
	}
	if p := pod.Containers[0].StartupProbe; p.PeriodSeconds*p.FailureThreshold < 24*60*60 {
		t.Errorf("the startup probe %+v allows less than a day", p)
	}
	const checksum = "checksum/config"
	before := render(t, "--set", "replicas=5")["StatefulSet/trellis"].Spec.Template.Metadata.Annotations[checksum]
	if set.Template.Metadata.Annotations[checksum] == before {
		t.Error("a changed configuration does not restart the pods")
	}
}

func TestChartUsesAnExistingRoutePassword(t *testing.T) {
	long(t)
	t.Parallel()
	objects := render(t, "--set", "cluster.passwordSecret=own")
	if _, generated := objects["Secret/trellis-routes"]; generated {
		t.Error("the chart generates a password anyway")
	}
	for _, variable := range objects["StatefulSet/trellis"].Spec.Template.Spec.Containers[0].Env {
		if variable.ValueFrom.SecretKeyRef.Name == "own" {
			return
		}
	}
	t.Error("no variable refers to the Secret")
}

func TestChartExpandsVariablesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	if text := manifests(t); strings.Contains(text, "expand_variables") {
		t.Errorf("a password with a brace would change:\n%s", text)
	}
	text := manifests(t, "--set", "expandVariables=true")
	if !strings.Contains(text, "expand_variables: true") || strings.Contains(text, "TRELLIS_ROUTES") ||
		strings.Count(text, "nats://route:${url:TRELLIS_ROUTE_SECRET}@") != 3 {
		t.Errorf("rendered:\n%s", text)
	}
}

func TestChartRefusesBadValues(t *testing.T) {
	long(t)
	t.Parallel()
	for _, c := range []struct{ values, want string }{
		{`replica=5`, "replica"},
		{`replicas=2`, "replicas"},
		{`persistence.existingClaim="old"`, "existingClaim is for replicas: 1"},
		{`jetstream.storeDir="/data/../tmp"`, "storeDir"},
		{`ingress.enabled=true`, "ingress needs websocket.enabled and ingress.hosts"},
		{`gateway={"enabled": true, "port": 6222}`, "routes and gateway both use port 6222"},
		{`metrics.prefix="my-nats"`, "prefix"},
		{`reloader={"enabled": false, "restartOnConfigChange": false}`, "would have no effect"},
		{`persistence.size="10 GB"`, "size"},
		{`tls.verify=true`, "secretName"},
		{`lameDuck.gracePeriodSeconds=30`, "must be less than lameDuck.durationSeconds"},
		{`mqtt={"enabled": true, "port": 4222}`, "mqtt and nats both use port 4222"},
		{`plugins=[{"name": "a", "image": "a"}]`, "path"},
		{`plugins=[{"name": "a", "configMap": "a"}, {"name": "a", "configMap": "b"}]`, "two plugins are named a"},
		{`config="debug: true\r\njetstream { domain: a }"`, "put its options in jetstream.config"},
	} {
		helm := installed.Command(t, "helm", "template", filepath.Join(top, chart), "--set-json", c.values)
		out, err := helm.CombinedOutput()
		if err == nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%s: error %v, want %q in:\n%s", c.values, err, c.want, out)
		}
	}
}

func TestChartResumesStreamsOnlyWithoutPersistence(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]bool{
		"persistence.enabled=true":                                     false,
		"persistence.enabled=false":                                    true,
		"persistence.enabled=false,jetstream.config=lost_volume: wait": false,
	} {
		text := render(t, "--set", values)["ConfigMap/trellis"].Data["trellis.conf"]
		if strings.Contains(text, "lost_volume: resume") != want {
			t.Errorf("with %s, the configuration is:\n%s", values, text)
		}
	}
}

func TestChartPodsFoundNoClusterWithoutThePodThatMayHaveTheStreams(t *testing.T) {
	t.Parallel()
	if text := render(t)["ConfigMap/trellis"].Data["trellis.conf"]; !strings.Contains(text, "found_with_all: true") {
		t.Errorf("the configuration lets a majority of new pods found a cluster:\n%s", text)
	}
}
