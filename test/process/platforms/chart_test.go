//go:build integration

package platforms

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

const kubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: certs/apiserver.crt}}]
users: [{name: test, user: {token: %s}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
`

// controlPlane is Kubernetes without nodes, on loopback. Its pods are admitted, but stay pending.
type controlPlane struct {
	t   *testing.T
	dir string
}

func startControlPlane(t *testing.T) controlPlane {
	c := controlPlane{t, t.TempDir()}
	etcd, peer, api := "http://"+freeport.Addr(t), "http://"+freeport.Addr(t), freeport.Addr(t)
	host, port, err := net.SplitHostPort(api)
	must(t, err)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	token := rand.Text()
	for name, content := range map[string][]byte{
		"key.pem":    pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
		"tokens.csv": []byte(token + ",admin,admin,system:masters\n"),
		"kubeconfig": fmt.Appendf(nil, kubeconfig, api, token),
	} {
		must(t, os.WriteFile(filepath.Join(c.dir, name), content, 0o600))
	}
	c.start("etcd", "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.start("kube-apiserver", "--etcd-servers="+etcd, "--bind-address="+host, "--advertise-address="+host,
		"--secure-port="+port, "--permit-address-sharing", "--endpoint-reconciler-type=none", "--cert-dir=certs",
		"--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=test", "--service-account-key-file=key.pem",
		"--service-account-signing-key-file=key.pem")
	c.await("ok", "get", "--raw=/readyz")
	c.start("kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,garbagecollector,serviceaccount")
	return c
}

// start runs a program until the test ends, and shows the end of its log if the test has failed.
func (c controlPlane) start(program string, args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Dir = c.dir
	cmd.Stderr = &log
	must(c.t, cmd.Start())
	c.t.Cleanup(func() {
		_ = cmd.Wait() // it has been killed
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", program, log.String()[max(log.Len()-2000, 0):])
		}
	})
}

// run runs helm or kubectl.
func (c controlPlane) run(program string, args ...string) string {
	c.t.Helper()
	return run(c.t, c.dir, program, append(args, "--kubeconfig=kubeconfig")...)
}

// await repeats a kubectl command until it prints the text.
func (c controlPlane) await(want string, args ...string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		cmd := server.Command(c.t, "kubectl", append(args, "--kubeconfig=kubeconfig")...)
		cmd.Dir = c.dir
		out, err := cmd.CombinedOutput()
		if err != nil || string(out) != want {
			return fmt.Errorf("kubectl %q: %v, %q; want %q", args, err, out, want)
		}
		return nil
	})
}

func TestChartIsInstalledAndUpgraded(t *testing.T) {
	released := os.Getenv("TRELLIS_TEST_RELEASED_CHART")
	if released == "" {
		t.Skip("runs in the unit chart of .ci/run")
	}
	t.Parallel()
	chart, err := filepath.Abs("../../../deploy/helm/trellis")
	must(t, err)
	const (
		names     = "-o=jsonpath={.items[*].metadata.name}"
		claimSize = "-o=jsonpath={.spec.volumeClaimTemplates[0].spec.resources.requests.storage}"
		password  = "-o=jsonpath={.data.password}"
		podIDs    = "-o=jsonpath={.items[*].metadata.uid}"
		image     = "--set-string=image.repository=registry.example.com/trellis,image.tag=1"
		claims    = "data-trellis-0 data-trellis-1 data-trellis-2"
	)
	c := startControlPlane(t)
	c.await("default", "get", "serviceaccounts", names)
	c.run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")

	t.Log("an upgrade from the last release keeps the route password")
	c.run("helm", "install", "trellis", released, image)
	c.await("trellis-0 trellis-1 trellis-2", "get", "pods", names)
	generated := c.run("kubectl", "get", "secret", "trellis-routes", password)
	c.run("helm", "upgrade", "trellis", chart, image)
	c.await(generated, "get", "secret", "trellis-routes", password)

	t.Log("a larger size reaches the template once the StatefulSet has been replaced")
	grow := []string{"upgrade", "trellis", chart, "--reuse-values", "--set=persistence.size=20Gi"}
	if notes := c.run("helm", grow...); !strings.Contains(notes, "NOT resized") {
		t.Errorf("the notes do not say that steps remain:\n%s", notes)
	}
	c.await("10Gi", "get", "statefulset", "trellis", claimSize)
	pods := c.run("kubectl", "get", "pods", podIDs)
	c.run("kubectl", "delete", "statefulset", "trellis", "--cascade=orphan")
	c.run("helm", grow...)
	c.await("20Gi", "get", "statefulset", "trellis", claimSize)
	c.await(pods, "get", "pods", podIDs)

	t.Log("the claims outlast the release, and this chart installs on them")
	c.run("helm", "uninstall", "trellis")
	c.await("", "get", "pods", names)
	c.await(claims, "get", "persistentvolumeclaims", names)
	c.run("helm", "install", "trellis", chart, image)
	c.await("trellis-0 trellis-1 trellis-2", "get", "pods", names)
}
