//go:build integration && unix

package commands

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"strings"
	"testing"
)

const (
	formerKey  = "the former key"
	namesVault = `the key that store "vault" had at`
)

func withVault(seal string) string {
	return withStores("default: vault, vault { driver: file, dir: vault, seal { " + seal + " } }, " + liteStore)
}

func (s *swap) read(name string) []byte {
	s.t.Helper()
	content, err := os.ReadFile(s.path(name))
	s.check(err)
	return content
}

func (s *swap) compress(name string) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(s.read(name))
	s.check(w.Close())
	s.write(s.t, name, packed.String())
}

// verifyAlone runs verify without a configuration.
func (s *swap) verifyAlone(args ...string) result {
	s.t.Helper()
	return command{args: append([]string{"store", "verify"}, args...), dir: s.dir}.run(s.t)
}

func (s *swap) loseData() {
	s.Stop()
	for _, name := range []string{"data", "vault", "lite.db", "lite.db-wal", "lite.db-shm"} {
		s.check(os.RemoveAll(s.path(name)))
	}
}

func TestBackupOfASealedStoreOpensOnlyWithTheKeyOfItsTime(t *testing.T) {
	t.Parallel()
	for kind := range 8 {
		isRunning, isWhole, isCompressed := kind&1 != 0, kind&2 != 0, kind&4 != 0
		t.Run(fmt.Sprintf("running %t, whole %t, compressed %t", isRunning, isWhole, isCompressed), func(t *testing.T) {
			t.Parallel()
			s := newSwap(t, withVault(fmt.Sprintf("key: %q", formerKey)))
			scope := map[bool]string{true: "--all", false: "--store=vault"}[isWhole]
			if !isRunning {
				s.Stop()
			}
			s.store(t, "backup", scope, "--out", "b").expect(t, succeeds, `sealed with the key of store "vault"`)
			s.store(t, "backup", scope, "--clear-text", "--out", "clear").expect(t, succeeds)
			if bytes.Contains(s.read("b"), []byte("confidential")) || bytes.Contains(s.read("b"), []byte("worker")) {
				t.Fatal("the backup has clear text")
			}
			if !bytes.Contains(s.read("clear"), []byte("confidential")) {
				t.Fatal("--clear-text has no effect")
			}
			if isCompressed {
				s.compress("b")
			}
			s.store(t, "inspect", "--from", "b").expect(t, succeeds, "OLD")
			s.verifyAlone("--from", "clear").expect(t, succeeds)
			s.verifyAlone("--from", "b").expect(t, fails, namesVault, "--key-file")

			if !isRunning {
				s.start(withVault(fmt.Sprintf("key: %q", formerKey)))
			}
			s.loseData()
			s.write(t, "server.conf", withVault("key: new"))
			s.write(t, "former.key", formerKey+"\r\n")
			s.store(t, "restore", "--from", "b").expect(t, fails, namesVault)
			s.verifyAlone("--from", "b", "--key-file", "former.key").expect(t, succeeds)
			s.store(t, "restore", "--from", "b", "--key-file", "former.key").expect(t, succeeds)
			s.start(withVault(fmt.Sprintf("key: new, previous: %q", formerKey)))
			s.expect("OLD")

			s.check(s.js.DeleteStream(t.Context(), "OLD"))
			s.store(t, "restore", "--from", "b", "--stream", "OLD").expect(t, succeeds)
			s.expect("OLD")
		})
	}
}

func TestLostKeyLeavesTheOtherStoresOfABackup(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withVault("key: lost"))
	s.create("SECOND")
	s.moveStream("SECOND", "vault", "lite")
	s.store(t, "backup", "--out", "b").expect(t, succeeds)
	s.compress("b")
	s.loseData()
	s.write(t, "server.conf", withVault("key: new"))
	s.store(t, "restore", "--from", "b").expect(t, fails, namesVault, `still restores each of: "lite"`)
	s.store(t, "restore", "--from", "b", "--store", "vault").expect(t, fails, namesVault)
	s.store(t, "restore", "--from", "b", "--store", "lite").expect(t, succeeds)
	s.start(withVault("key: new"))
	s.expect("SECOND")

	s.check(s.js.DeleteStream(t.Context(), "SECOND"))
	s.store(t, "restore", "--from", "b", "--stream", "SECOND").expect(t, fails, namesVault, "--account")
	s.store(t, "restore", "--from", "b", "--stream", "OLD", "--account", "$G").expect(t, fails, namesVault)
	s.store(t, "restore", "--from", "b", "--stream", "SECOND", "--account", "$G").expect(t, succeeds)
	s.expect("SECOND")
}

func TestRunningServerSealsABackupWithoutTheCommandsKey(t *testing.T) {
	t.Parallel()
	config := withVault("key: held")
	s := newSwap(t, config)
	s.write(t, "server.conf", strings.Replace(config, "key: held", "key: edited", 1))
	s.store(t, "backup", "--out", "b").expect(t, succeeds)
	s.store(t, "verify", "--from", "b").expect(t, fails, namesVault)
	s.write(t, "server.conf", config)
	s.store(t, "verify", "--from", "b").expect(t, succeeds)
}

func TestSealedBackupIsRestoredInClearTextOnlyOnRequest(t *testing.T) {
	t.Parallel()
	const refusal = "would keep it in clear text"
	config := withStores("default: lite, vault { driver: file, dir: vault, seal { key: k } }, " + liteStore)
	s := newSwap(t, config)
	move := []string{"--from", "lite", "--to", "vault", "--stream", "OLD"}
	s.store(t, "move", move...).expect(t, succeeds)
	s.store(t, "backup", "--store", "vault", "--out", "b").expect(t, succeeds)
	s.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
	s.check(s.js.DeleteStream(t.Context(), "OLD"))
	s.store(t, "restore", "--from", "b", "--stream", "OLD", "--store", "lite").expect(t, fails, refusal)
	s.store(t, "restore", "--from", "b", "--stream", "OLD").expect(t, succeeds, `store "vault"`)

	s.loseData()
	s.store(t, "restore", "--from", "b", "--store", "lite").expect(t, fails, refusal)
	s.store(t, "restore", "--from", "b").expect(t, succeeds)
	s.start(config)
	s.expect("OLD")
	if files := s.plainFiles(); len(files) > 0 {
		t.Fatalf("clear text in %v", files)
	}

	s.loseData()
	s.write(t, "server.conf", strings.Replace(config, ", seal { key: k }", "", 1))
	s.write(t, "k.key", "k")
	s.store(t, "restore", "--from", "all", "--key-file", "k.key").expect(t, fails, refusal)
	s.store(t, "restore", "--from", "all", "--key-file", "k.key", "--clear-text").expect(t, succeeds)
}

func TestMoveOfAStreamThatIsInAThirdStoreFails(t *testing.T) {
	t.Parallel()
	s := newSwap(t, withStores("default: lite, a { driver: file, dir: a }, b { driver: file, dir: b }, "+liteStore))
	s.store(t, "move", "--from", "a", "--to", "b", "--stream", "OLD").expect(t, fails, `is in store "lite"`)
	for range 2 {
		s.store(t, "move", "--from", "lite", "--to", "b", "--stream", "OLD").expect(t, succeeds)
	}
}
