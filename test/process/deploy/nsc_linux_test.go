//go:build integration

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
)

// nsc stands in for the program of that name: it writes what that writes for the
// commands of the handbook, and knows no others.
type nsc struct {
	m      *machine
	realm  *realm.Realm
	orders *realm.Account
	alice  *realm.User
}

// nscHome is where the handbook says that nsc keeps its files.
const nscHome = "/var/lib/nsc"

func newNSC(t *testing.T, m *machine) *nsc {
	t.Helper()
	r := realm.New(t, func(o *jwt.OperatorClaims) { o.Name = "SHOP" })
	orders := r.Account("ORDERS")
	return &nsc{m: m, realm: r, orders: orders, alice: orders.User(func(u *jwt.UserClaims) { u.Name = "alice" })}
}

// run carries out a command.
func (n *nsc) run(t *testing.T, command string) {
	t.Helper()
	switch command {
	case "nsc add operator --generate-signing-key --sys --name SHOP":
		n.m.write(nscHome+"/stores/SHOP/SHOP.jwt", n.realm.JWT)
		n.store(n.realm.System)
		n.credentials(t, "SYS/sys", n.realm.System.User())
	case "nsc add account ORDERS":
		n.store(n.orders)
	case "nsc add user --account ORDERS alice":
		n.credentials(t, "ORDERS/alice", n.alice)
	case "nsc generate config --mem-resolver --config-file /etc/trellis/memory.conf":
		n.m.write("/etc/trellis/memory.conf", n.config("MEMORY", n.realm.System, n.orders))
	case "nsc generate config --nats-resolver --config-file /etc/trellis/full.conf":
		n.m.write("/etc/trellis/full.conf", n.config("{\n  type: full\n  dir: './jwt'\n  allow_delete: false\n  interval: \"2m\"\n  timeout: \"1.9s\"\n}", n.realm.System))
	case "nsc revocations add-user --account ORDERS --name alice":
		n.orders.Claims.Revoke(n.alice.Public)
		n.store(n.orders)
	default:
		t.Fatalf("%s: the test does not know what that would write", command)
	}
}

// config is the part of a configuration that nsc generates.
func (n *nsc) config(resolver string, preload ...*realm.Account) string {
	return fmt.Sprintf("# Operator named SHOP\n%ssystem_account: %s\n", n.realm.Config(resolver, preload...), n.realm.System.Public)
}

func (n *nsc) store(a *realm.Account) {
	name := a.Claims.Name
	n.m.write(fmt.Sprintf("%s/stores/SHOP/accounts/%s/%s.jwt", nscHome, name, name), a.JWT())
}

func (n *nsc) credentials(t *testing.T, name string, u *realm.User) {
	t.Helper()
	text, err := os.ReadFile(u.Credentials(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	n.m.write(filepath.Join(nscHome, "creds", "SHOP", name+".creds"), string(text))
}
