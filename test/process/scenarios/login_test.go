//go:build integration

package scenarios

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

const plaintext = "Plaintext passwords detected, use nkeys or bcrypt"

func TestOneLogin(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 3 one user or token from flags or a file", func(t *testing.T) {
		doc := howto.Follow(t, 3)
		for driver, test := range map[string]trial{"userpass": userFlags, "token": tokenFlag} {
			t.Run(driver+" flags", func(t *testing.T) {
				t.Parallel()
				test.with(t, "as documented", doc, nil)
				asPlugins(t, doc, []string{driver}, test)
				test.with(t, "other dashes", doc, swapDashes)
			})
		}
		trial(loginInLogFile).with(t, "log file", doc, nil)
		doc.Dir(t).Fails("--auth t")
		everywhere(t, doc, []string{"userpass"}, userInFile)
		if !testsize.Full() { // one file stands for all at the default size
			asWASM(t, doc, []string{"userpass"}, userInFile)
		}
	})
}

// swapDashes gives flags with one dash two, and those with two dashes one.
func swapDashes(_ *testing.T, o *server.Options) {
	for i, arg := range o.Args {
		if strings.HasPrefix(arg, "--") {
			o.Args[i] = arg[1:]
		} else if strings.HasPrefix(arg, "-") {
			o.Args[i] = "-" + arg
		}
	}
}

func userFlags(t *testing.T, d *howto.Dir) {
	s := d.Start("--pass bar-secret")
	d.Run("foo:bar-secret@")
	refuses(t, s, login("foo", "wrong-secret"))
	refuses(t, s, wire.Login())
	s.WaitForAt("ERR", `authentication error - User "foo"`)
	s.WaitFor("authentication error")
	s.WaitForAt("TRC", `"pass":"[REDACTED]"`)
	hides(t, s, "bar-secret", "wrong-secret")
}

func tokenFlag(t *testing.T, d *howto.Dir) {
	s := d.Start("-DV --auth", monitored)
	natsgo.Flush(t, natsgo.Connect(t, s.URL("S3Cr3T0k3n!")))
	d.Run("S3Cr3T0k3n!@")
	if _, err := nats.Connect(s.URL("Wr0ngT0k3n"), nats.Timeout(natsgo.Patience)); err == nil {
		t.Error("a wrong token was accepted")
	}
	s.WaitForAt("TRC", `"auth_token":"[REDACTED]"`)
	site := web.Of(s, t)
	if row := web.List(t, site.Object("/connz?auth=1"), "connections")[0]; row["authorized_user"] != "[REDACTED]" {
		t.Errorf("shown %v", row)
	}
	if line := site.Get("/debug/vars").Body; strings.Contains(line, "S3Cr3T") || !strings.Contains(line, "[REDACTED]") {
		t.Errorf("the command line is shown: %.200s", line)
	}
	hides(t, s, "S3Cr3T0k3n!", "Wr0ngT0k3n")
}

// monitored adds a monitoring port to a documented server.
func monitored(o *server.Options) { o.Args = append(o.Args, "-m=-1") }

func loginInLogFile(t *testing.T, d *howto.Dir) {
	o := d.Server("--pass bar-secret", monitored)
	o.Args = append(o.Args, "-l", "nats.log")
	s := server.Launch(t, o)
	s.Ready("nats.log")
	admits(t, s, login("foo", "bar-secret"))
	refuses(t, s, login("foo", "wrong-secret"))
	s.WaitForFile("nats.log", `"pass":"[REDACTED]"`)
	text := s.WaitForFile("nats.log", `authentication error - User "foo"`)
	if strings.Contains(text, "-secret") || s.Stderr() != "" {
		t.Errorf("stderr has %q, the log file\n%s", s.Stderr(), text)
	}
	_, monitor, _ := strings.Cut(text, "Starting http monitor on ")
	monitor, _, _ = strings.Cut(monitor, "\n")
	arguments := fmt.Sprint(document(t, "http://"+monitor+"/debug/vars", nil)["cmdline"])
	if strings.Contains(arguments, "bar-secret") || !strings.Contains(arguments, "-pass [REDACTED]") {
		t.Errorf("the command line is shown as %s", arguments)
	}
}

func userInFile(t *testing.T, d *howto.Dir) {
	s := d.Start("single.conf", monitored)
	s.WaitForAt("WRN", plaintext)
	admits(t, s, login("derek", "T0pS3cr3t"))
	if v := web.Of(s, t).Object("/varz"); v["auth_required"] != true || web.Number(t, v, "auth_timeout") != 1 {
		t.Errorf("auth_required %v, auth_timeout %v", v["auth_required"], v["auth_timeout"])
	}
	began := time.Now()
	c := wire.Open(t, s.Addr())
	if c.Info()["auth_required"] != true {
		t.Errorf("INFO is %v", c.Info())
	}
	c.ExpectFatal("Authentication Timeout")
	if took := time.Since(began); took < time.Second { // test/process/auth has the upper bound, in virtual time
		t.Errorf("the timeout came after %v", took)
	}
}

func TestSeveralUsers(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 4 several users with hashed passwords", func(t *testing.T) {
		doc := howto.Follow(t, 4)
		d := doc.Dir(t)
		out, err := exec.Command(server.Binary(t), "passwd").Output()
		if err != nil || !regexp.MustCompile(`^pass: \S{22}\nbcrypt hash: \$2a\$11\$\S{53}\n$`).Match(out) {
			t.Errorf("printed %q, %v", out, err)
		}
		cheap, err := exec.Command(server.Binary(t), "passwd", "-c", "5").Output()
		if err != nil || !strings.Contains(string(cheap), "$2a$05$") {
			t.Errorf("at cost 5: printed %q, %v", cheap, err)
		}
		printed := bcryptHash.FindString(d.Run("passwd -p"))
		users := func(t *testing.T, d *howto.Dir) { severalUsers(t, d, printed) }
		usePrinted := func(_ *testing.T, o *server.Options) {
			o.Config = bcryptHash.ReplaceAllLiteralString(o.Config, printed)
		}
		for driver, test := range map[string]trial{"userpass": users, "token": hashedToken} {
			t.Run(driver, func(t *testing.T) {
				t.Parallel()
				everywhere(t, doc, []string{driver}, test)
				test.with(t, "with the printed hash", doc, usePrinted)
			})
		}

		d.Fails("without EVE_PASS")
		o := d.Server("without EVE_PASS")
		toTOML(t, &o)
		line := 1 + strings.Count(o.Config[:strings.Index(o.Config, "$EVE_PASS")], "\n")
		fails(t, o, fmt.Sprintf("%s:%d:", o.File, line), "$EVE_PASS")
	})
}

var bcryptHash = regexp.MustCompile(`\$2a\$\d\d\$[\w./]{53}`)

func severalUsers(t *testing.T, d *howto.Dir, hash string) {
	s := d.Start("EVE_PASS=")
	s.WaitForAt("WRN", plaintext)
	for user, password := range map[string]string{
		"alice": "foo", "bob": "bar", "joe": "abcdefghijklmnopqrstuvwxyz0123456789", "eve": "s3cr3t",
		"derek": "T0pS3cr3t",
	} {
		admits(t, s, login(user, password))
		refuses(t, s, login(user, password+"x"))
		refuses(t, s, login(user, ""))
	}
	refuses(t, s, login("joe", "$PASS"))
	refuses(t, s, login("derek", hash))
	if strings.Contains(s.Stderr(), "unknown field") {
		t.Errorf("a variable was taken for a field:\n%s", s.Stderr())
	}
}

func hashedToken(t *testing.T, d *howto.Dir) {
	s := d.Start("token.conf")
	admits(t, s, wire.Login(`"auth_token":"T0pS3cr3t"`))
	refuses(t, s, wire.Login(`"auth_token":"t0ps3cr3t"`))
	if strings.Contains(s.Stderr(), plaintext) {
		t.Errorf("a hash was taken for plain text:\n%s", s.Stderr())
	}
}
