package scenarios

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/natsgo"
	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/wire"
)

const plaintext = "Plaintext passwords detected, use nkeys or bcrypt"

var single = file{name: "single",
	conf: `# single.conf
authorization {
  user: derek
  password: T0pS3cr3t
  timeout: 1
}
`, toml: `
[authorization]
user = "derek"
password = "T0pS3cr3t"
timeout = 1
`}

func TestOneLogin(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 3 one user or token from flags or a file", func(t *testing.T) {
		for _, dash := range []string{"-", "--"} {
			file{name: "user flags " + dash}.everywhere(t, []string{"userpass"}, func(t *testing.T, o server.Options) {
				o.Args = []string{dash + "DV", dash + "user", "foo", dash + "pass", "bar-secret"}
				s := server.Start(t, o)
				natsgo.Flush(t, natsgo.Connect(t, s.URL("foo:bar-secret")))
				refuses(t, s, login("foo", "wrong-secret"))
				refuses(t, s, wire.Login())
				s.WaitForAt("ERR", `authentication error - User "foo"`)
				s.WaitFor("authentication error")
				s.WaitForAt("TRC", `"pass":"[REDACTED]"`)
				hides(t, s, "bar-secret", "wrong-secret")
			})
			file{name: "token flag " + dash}.everywhere(t, []string{"token"}, func(t *testing.T, o server.Options) {
				o.Args = []string{dash + "DV", dash + "auth", "S3Cr3T0k3n!"}
				s := server.Start(t, o)
				natsgo.Flush(t, natsgo.Connect(t, s.URL("S3Cr3T0k3n!")))
				if _, err := nats.Connect(s.URL("Wr0ngT0k3n")); err == nil {
					t.Error("a wrong token was accepted")
				}
				s.WaitForAt("TRC", `"auth_token":"[REDACTED]"`)
				hides(t, s, "S3Cr3T0k3n!", "Wr0ngT0k3n")
			})
		}
		t.Run("log file", func(t *testing.T) {
			s := server.Launch(t, server.Options{Args: strings.Fields("-DV -m -1 -l nats.log -user foo -pass bar-secret")})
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
		})
		t.Run("user and token", func(t *testing.T) {
			fails(t, server.Options{Args: []string{"--user", "foo", "--pass", "bar", "--auth", "t"}}, "Cannot have a user/pass and a token")
		})
		single.everywhere(t, []string{"userpass"}, func(t *testing.T, o server.Options) {
			s := server.Start(t, o)
			s.WaitForAt("WRN", plaintext)
			admits(t, s, login("derek", "T0pS3cr3t"))
			server.Punctual(t, time.Second, 1900*time.Millisecond, func() {
				c := wire.Open(t, s.Addr())
				if c.Info()["auth_required"] != true {
					t.Errorf("INFO is %v", c.Info())
				}
				c.ExpectFatal("Authentication Timeout")
			})
		})
	})
}

var users = file{name: "users",
	conf: `# users.conf
authorization {
  PASS: abcdefghijklmnopqrstuvwxyz0123456789
  users = [
    {user: alice, password: foo}
    {user: bob,   password: bar}
    {user: joe,   password: $PASS}
    {user: eve,   password: $EVE_PASS}
    {user: derek, password: @HASH@}
  ]
}
`, toml: `# users.toml
[authorization]
PASS = "abcdefghijklmnopqrstuvwxyz0123456789"
users = [
  {user = "alice", password = "foo"},
  {user = "bob", password = "bar"},
  {user = "joe", password = "$PASS"},
  {user = "eve", password = "$EVE_PASS"},
  {user = "derek", password = "@HASH@"},
]
`}

var hashedToken = file{name: "token",
	conf: "authorization { token: @HASH@ }\n",
	toml: "authorization.token = \"@HASH@\"\n",
}

func TestSeveralUsers(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 4 several users with hashed passwords", func(t *testing.T) {
		t.Run("passwd", func(t *testing.T) {
			out, err := exec.Command(server.Binary(t), "passwd").Output()
			if err != nil || !regexp.MustCompile(`^pass: \S{22}\nbcrypt hash: \$2a\$11\$\S{53}\n$`).Match(out) {
				t.Errorf("printed %q, %v", out, err)
			}
			cheap, err := exec.Command(server.Binary(t), "passwd", "-c", "5").Output()
			if err != nil || !strings.Contains(string(cheap), "$2a$05$") {
				t.Errorf("at cost 5: printed %q, %v", cheap, err)
			}
		})
		users.with("@HASH@", hash(t, "T0pS3cr3t")).everywhere(t, []string{"userpass"}, func(t *testing.T, o server.Options) {
			o.Env = []string{"EVE_PASS=s3cr3t"}
			s := server.Start(t, o)
			s.WaitForAt("WRN", plaintext)
			for user, password := range map[string]string{
				"alice": "foo", "bob": "bar", "joe": "abcdefghijklmnopqrstuvwxyz0123456789", "eve": "s3cr3t", "derek": "T0pS3cr3t",
			} {
				admits(t, s, login(user, password))
				refuses(t, s, login(user, password+"x"))
				refuses(t, s, login(user, ""))
			}
			refuses(t, s, login("joe", "$PASS"))
			refuses(t, s, login("derek", hash(t, "T0pS3cr3t")))
			if strings.Contains(s.Stderr(), "unknown field") {
				t.Errorf("a variable was taken for a field:\n%s", s.Stderr())
			}
		})
		users.with("@HASH@", hash(t, "T0pS3cr3t")).in(t, func(t *testing.T, o server.Options) {
			line := 1 + strings.Count(o.Config[:strings.Index(o.Config, "$EVE_PASS")], "\n")
			if strings.HasSuffix(o.File, ".conf") {
				fails(t, o, fmt.Sprintf("variable reference for 'EVE_PASS' on line %d can not be found", line))
			} else {
				fails(t, o, fmt.Sprintf("%s:%d:", o.File, line), "$EVE_PASS")
			}
		})
		hashedToken.with("@HASH@", hash(t, "T0pS3cr3t")).everywhere(t, []string{"token"}, func(t *testing.T, o server.Options) {
			s := server.Start(t, o)
			admits(t, s, wire.Login(`"auth_token":"T0pS3cr3t"`))
			refuses(t, s, wire.Login(`"auth_token":"t0ps3cr3t"`))
			if strings.Contains(s.Stderr(), plaintext) {
				t.Errorf("a hash was taken for plain text:\n%s", s.Stderr())
			}
		})
	})
}
