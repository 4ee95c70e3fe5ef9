//go:build integration && unix

package auth

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/accounts"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRevocationReachesAURLResolverHoweverTheFileChanges(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"while stopped", "new folder", "new link"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			r, dir, address := realm.New(t), t.TempDir(), freeport.Addr(t)
			a := r.Account("A")
			u, folder := a.User(), r.NSC(dir, a)
			// mount does what Kubernetes does to a volume.
			mount := func(version string) {
				data, next := filepath.Join(folder, "..data"), filepath.Join(folder, "..next")
				write(t, version, "A.jwt", a.JWT())
				if err := errors.Join(os.Symlink(version, next), os.Rename(next, data)); err != nil {
					t.Fatal(err)
				}
			}
			if how == "new link" {
				mount(t.TempDir())
				file := filepath.Join(folder, "accounts", "A", "A.jwt")
				if err := errors.Join(os.Remove(file), os.Symlink("../../..data/A.jwt", file)); err != nil {
					t.Fatal(err)
				}
			}
			args := []string{
				"-nsc", folder, "-hp", freeport.Addr(t), "-nats", "nats://" + address,
				"-creds", r.System.User().Credentials(dir),
			}
			s := accounts.Start(t, dir, args...)
			broker := server.Start(t, server.Options{Config: r.Config(s.Resolver()), Listen: address})
			s.WaitFor("Connected to NATS")
			live := enter(t, broker, u)
			a.Claims.Revoke(u.Public)
			switch how {
			case "while stopped":
				s.Stop()
				r.Edit(folder, a)
				accounts.Start(t, dir, args...)
			case "new folder":
				if err := os.RemoveAll(filepath.Join(folder, "accounts")); err != nil {
					t.Fatal(err)
				}
				s.Expect(pageOf(a), http.StatusNotFound, "no matching account JWT\n")
				r.NSC(dir, a)
			case "new link":
				mount(t.TempDir())
			}
			live.ExpectFatal("User Authentication Revoked")
		})
	}
}

func TestAccountServerPassesAPushToAFullResolverOnToURLResolvers(t *testing.T) {
	t.Parallel()
	r, address := realm.New(t), freeport.Addr(t)
	a := r.Account("A")
	u := a.User()
	s := kept(t, r, "-nats", "nats://"+address, "-creds", r.System.User().Credentials(t.TempDir()))
	posts(t, s, r.System)
	says(t, "at first", s.Post(pageOf(a), a.JWTAt(1)), http.StatusOK, "")
	servers := startCluster(t,
		server.Options{Config: r.Config(s.Resolver()), Listen: address},
		server.Options{Config: r.Config(full(""), r.System)})
	live := enter(t, servers[0], u)
	a.Claims.Revoke(u.Public)
	updated(t, request(t, administrator(t, servers[1], r), updateClaims, a.JWT()), a.Public, "jwt updated")
	live.ExpectFatal("User Authentication Revoked")
}

func TestPostOfTheSameSecondUndoesNoRevocation(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	s, a := kept(t, r), r.Account("A")
	user := a.User().Public
	versions := []string{a.JWTAt(10)}
	for _, revoked := range []int64{5, 10} {
		a.Claims.RevokeAt(user, time.Unix(revoked, 0))
		versions = append(versions, a.JWTAt(10))
	}
	for i, text := range versions {
		says(t, "the next JWT", s.Post(pageOf(a), text), http.StatusOK, "")
		says(t, "the same JWT", s.Post(pageOf(a), text), http.StatusOK, "")
		for _, earlier := range versions[:i] {
			says(t, "an earlier JWT", s.Post(pageOf(a), earlier), http.StatusConflict, "re-issued")
		}
	}
	a.Claims.ClearRevocation(user)
	says(t, "a JWT of the next second", s.Post(pageOf(a), a.JWTAt(11)), http.StatusOK, "")
}

func TestAccountServerOutlastsAReloadToAPortInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	dir, address := t.TempDir(), freeport.Addr(t)
	listenOn := func(address string) {
		host, port, _ := strings.Cut(address, ":")
		write(t, dir, "accounts.conf", fmt.Sprintf("http { host: %q, port: %s }", host, port))
	}
	listenOn(address)
	args := []string{"account-server", "-c", "accounts.conf"}
	s := server.Launch(t, server.Options{Listen: "none", Dir: dir, Args: args})
	s.WaitFor("Server is ready")
	listenOn(taken.Addr().String())
	s.Signal(syscall.SIGHUP)
	s.WaitForAt("ERR", "Reload failed, keeping the previous configuration: can't listen")
	await(t, "the previous port", func() bool {
		response, err := http.Get("http://" + address + "/healthz")
		return err == nil && response.Body.Close() == nil
	})
}

func TestServerThatMissedAnExpiringJWTDropsTheEarlierOne(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	user, earlier := a.User(), a.JWTAt(10)
	a.Claims.Expires = 30
	ended := a.JWTAt(20)
	keeping := func(t *testing.T, text string) string {
		dir := t.TempDir()
		write(t, dir, a.Public+".jwt", text)
		return dir
	}
	resolver := func(dir string) server.Options {
		return server.Options{Config: r.Config(fmt.Sprintf("{ type: full, dir: %q, interval: 100ms }", dir), r.System)}
	}
	accountServer := func(t *testing.T, jwts string, broker *server.Server) {
		dir := t.TempDir()
		accounts.Start(t, dir, "-dir", jwts, "-operator", r.Operator(dir), "-nats", broker.URL(""),
			"-creds", r.System.User().Credentials(dir))
	}
	awaitEnd := func(t *testing.T, dir, suffix string) {
		poll.Until(t, func() error {
			text, err := os.ReadFile(filepath.Join(dir, a.Public+suffix))
			if string(text) != ended {
				return fmt.Errorf("the expired JWT has not arrived: %v", err)
			}
			return nil
		})
	}
	t.Run("a resolver from a resolver", func(t *testing.T) {
		missed := keeping(t, earlier)
		servers := startCluster(t, resolver(missed), resolver(keeping(t, ended)))
		awaitEnd(t, missed, ".jwt.expired")
		shutOut(t, servers[0], user)
		if lines := pack(t, administrator(t, servers[1], r), nil); len(lines) != 1 {
			t.Errorf("nsc gets more than the system account: %q", lines)
		}
	})
	t.Run("a resolver from an account server", func(t *testing.T) {
		missed := keeping(t, earlier)
		broker := server.Start(t, resolver(missed))
		accountServer(t, keeping(t, ended), broker)
		awaitEnd(t, missed, ".jwt.expired")
		shutOut(t, broker, user)
	})
	t.Run("an account server from a resolver", func(t *testing.T) {
		missed := keeping(t, earlier)
		accountServer(t, missed, server.Start(t, resolver(keeping(t, ended))))
		awaitEnd(t, missed, ".jwt")
	})
}
