//go:build integration

package jscluster

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const cardNumber = "card 4111-1111-1111-1111"

// startWithVault starts servers with the stores "clear" and "vault", and returns the folder that has all of those.
func startWithVault(t *testing.T, servers int) (c *cluster, dir string) {
	dir = t.TempDir()
	c = reserveCluster(t, servers)
	for _, s := range c.Servers {
		s.Settings.Standalone = servers == 1
		s.Settings.Config += fmt.Sprintf(`
			storage {
				default: clear
				clear { driver: file, dir: "%s/%s-clear" }
				vault { driver: file, dir: "%[1]s/%[2]s-vault", seal { key: %q } }
			}`, dir, s.Name, strings.Repeat("key ", 10))
	}
	return c.start(), dir
}

// findCardNumber returns an error with the first file that has it.
func findCardNumber(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // a folder, or a file that has just been removed, holds nothing
		if bytes.Contains(data, []byte(cardNumber)) {
			return fmt.Errorf("%s has the card number", path)
		}
		return nil
	})
}

func TestAnErasedOrSealedSecretIsInNoFile(t *testing.T) {
	for _, seed := range simkit.Seeds(testsize.Pick(4, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { hideSecret(t, seed) })
		})
	}
}

func hideSecret(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	servers, seals := []int{1, 3}[seed/2%2], seed%2 == 1
	c, dir := startWithVault(t, servers)
	app := connect(t, c.Servers[0], "app")
	app.must("STREAM.CREATE.S", streamConfig("S", servers, ""), nil)
	messages := uint64(0)
	publish := func(payload string) {
		messages++
		app.request("S.x", payload+strings.Repeat(" ", []int{0, 1000, 300_000}[r.IntN(3)]))
		time.Sleep([]time.Duration{0, 0, 2 * time.Second, 30 * time.Second}[r.IntN(4)])
	}
	for range r.IntN(10) {
		publish("before")
	}
	publish(cardNumber)
	secret := messages
	for range r.IntN(10) {
		publish("after")
	}
	poll.Until(t, func() error {
		if findCardNumber(dir) == nil {
			return fmt.Errorf("no file has the card number yet")
		}
		return nil
	})
	if seals {
		app.must("STREAM.UPDATE.S", streamConfig("S", servers, inStore("vault")), nil)
	} else {
		app.must("STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d}`, secret), nil)
		messages--
	}
	poll.Until(t, func() error {
		time.Sleep(time.Second)
		return findCardNumber(dir)
	})
	for _, s := range c.Servers {
		s.Kill()
	}
	c.start()
	connect(t, c.Servers[0], "app").awaitMessages("S", messages)
	check(t, findCardNumber(dir))
}

func TestAnApplicationThatOmitsTheStoreLeavesItsStreamThere(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, dir := startWithVault(t, servers)
				app := connect(t, c.Servers[0], "app")
				app.must("STREAM.CREATE.S", streamConfig("S", servers, inStore("vault")), nil)
				app.request("S.x", cardNumber)
				app.must("STREAM.CREATE.S", streamConfig("S", servers, ""), nil)
				for _, more := range []string{"", `,"max_msgs":5`, `,"metadata":{"team":"a"}`} {
					app.must("STREAM.UPDATE.S", streamConfig("S", servers, more), nil)
					time.Sleep(recoveryTime)
					check(t, findCardNumber(dir))
				}
				app.must("STREAM.UPDATE.S", streamConfig("S", servers, inStore("clear")), nil)
				time.Sleep(recoveryTime)
				if findCardNumber(dir) == nil {
					t.Error("naming another store has not moved the stream")
				}
			})
		})
	}
}

func TestAStoreThatCannotEraseSaysSoOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		site := startOutageSite(t, 1, "")
		site.send("S.x", "1", "2", "3")
		for seq, want := range []int{0, 1, 1} {
			site.app.must("STREAM.MSG.DELETE.S", fmt.Sprintf(`{"seq":%d,"no_erase":%t}`, seq+1, seq == 0), nil)
			if n := site.Servers[0].Log.Count("The bytes of erased messages remain"); n != want {
				t.Errorf("%d notices after message %d, want %d", n, seq+1, want)
			}
		}
	})
}
