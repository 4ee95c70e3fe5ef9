//go:build integration

package scenarios

import (
	"net"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestFirstStart(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 1 first start and the raw protocol", func(t *testing.T) {
		doc := howto.Follow(t, 1)
		for name, test := range map[string]trial{
			"start": startWithoutFile, "version and help": versionAndHelp, "by hand": protocolByHand,
			"client": clientSaysHello, "stop": stopAndStartAgain, "port in use": portInUse,
		} {
			test.with(t, name, doc, nil)
		}
	})
}

// bare starts the program without a file, on its default address.
func bare(d *howto.Dir) *server.Server {
	return d.Start("trellis", func(o *server.Options) {
		o.Listen, o.Args = "none", append(o.Args, "-p", d.Port("4222"))
	})
}

// local returns where a server that listens on every interface can be reached.
func local(t *testing.T, s *server.Server) string {
	t.Helper()
	host, port, err := net.SplitHostPort(s.Addr())
	if err != nil || host != "0.0.0.0" {
		t.Fatalf("the program listens on %s (%v)", s.Addr(), err)
	}
	return net.JoinHostPort("127.0.0.1", port)
}

func startWithoutFile(t *testing.T, d *howto.Dir) {
	s := bare(d)
	lines := s.Log()
	form := regexp.MustCompile(`^\[\d+\] \d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d{6} \[INF\] .+$`)
	for _, line := range lines {
		if !form.MatchString(line.Raw) {
			t.Errorf("the log has %q", line.Raw)
		}
	}
	if first := lines[0].Text; first != "Starting "+name {
		t.Errorf("the first line is %q", first)
	}
	if second := lines[1].Text; !strings.HasPrefix(second, "  Version:  ") {
		t.Errorf("the second line is %q", second)
	}
	if last := lines[len(lines)-1].Text; last != "Server is ready" {
		t.Errorf("the last line is %q", last)
	}
	if listening := lines[len(lines)-2].Text; !strings.HasPrefix(listening, "Listening for client connections on 0.0.0.0:") {
		t.Errorf("the last line but one is %q", listening)
	}
	s.Stop()
	if out := s.Stdout(); out != "" {
		t.Errorf("stdout has %q", out)
	}
}

// flags are those of the documented command lines.
var flags = strings.Fields(`a addr net p port n name server_name P pid m http_port ms https_port c config t sl signal client_advertise
ports_file_dir l log log_size_limit T logtime logtime_utc s syslog r remote_syslog D debug V trace VV DV DVV max_traced_msg_len js jetstream
sd store_dir user pass auth tls tlscert tlskey tlscacert tlsverify routes cluster cluster_listen cluster_name cluster_advertise no_advertise
connect_retries profile h help help_tls v version`)

func versionAndHelp(t *testing.T, d *howto.Dir) {
	output := func(args ...string) string {
		s := server.Launch(t, server.Options{Listen: "none", Args: args})
		if code := s.Wait(); code != 0 || s.Stderr() != "" {
			t.Errorf("%v: exit code %d, stderr %q", args, code, s.Stderr())
		}
		return s.Stdout()
	}
	version := output(d.Args(" -v")...)
	if !regexp.MustCompile(`^` + name + `\b.*\d+\.\d+\.\d+.* v?2\.15\.3\b.*\n$`).MatchString(version) {
		t.Errorf("-v prints %q", version)
	}
	for _, form := range []string{"version", "--version", "-version"} {
		if got := output(form); got != version {
			t.Errorf("%s prints %q, -v %q", form, got, version)
		}
	}
	help := output(d.Args(" -h")...)
	for _, flag := range flags {
		if !regexp.MustCompile(`(?m)(^|[\s,])--?` + flag + `\b`).MatchString(help) {
			t.Errorf("-h does not tell of %s", flag)
		}
	}
	for _, form := range []string{"help", "--help"} {
		if got := output(form); got != help {
			t.Errorf("%s differs from -h", form)
		}
	}
	tls := output(d.Args(" --help_tls")...)
	for _, text := range []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "X25519"} {
		if !strings.Contains(tls, text) {
			t.Errorf("--help_tls does not tell of %s", text)
		}
	}
}

func protocolByHand(t *testing.T, d *howto.Dir) {
	s := bare(d)
	c := wire.Open(t, local(t, s))
	if info := c.Info(); info["version"] != "2.15.3" || info["headers"] != true || info["max_payload"] != 1048576.0 {
		t.Errorf("INFO is %v", info)
	}
	// The server's lines are expected together, because one operation may take two.
	for _, turn := range regexp.MustCompile(`(?m)(^C: .*\n)+|(^S: .*\n)+`).FindAllString(d.File("dialogue"), -1) {
		text := strings.NewReplacer(turn[:3], "", "\n", "\r\n").Replace(turn)
		if turn[0] == 'C' {
			c.Send(text)
		} else {
			c.Expect(text)
		}
	}
	c.ExpectClosed()
}

func clientSaysHello(t *testing.T, d *howto.Dir) {
	s := bare(d)
	url := "nats://" + local(t, s)
	sub := natsgo.Subscribe(t, natsgo.Connect(t, url), "hello")
	received := d.Background("sub hello")
	d.Run("pub hello")
	received()
	natsgo.Expect(t, sub, "hello", "world")
	natsgo.Publish(t, natsgo.Connect(t, url), "hello", "end")
	natsgo.Expect(t, sub, "hello", "end")
}

func stopAndStartAgain(t *testing.T, d *howto.Dir) {
	s := bare(d)
	c := wire.Ready(t, local(t, s))
	s.Signal(os.Interrupt)
	if code := s.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	c.ExpectClosed()
	for _, text := range []string{`Trapped "interrupt" signal`, "Initiating Shutdown...", "Server Exiting.."} {
		s.WaitForAt("INF", text)
	}
	again := server.Start(t, server.Options{Listen: s.Addr()})
	wire.Ready(t, local(t, again))
}

func portInUse(t *testing.T, d *howto.Dir) {
	s := bare(d)
	second := server.Launch(t, server.Options{Listen: s.Addr()})
	if code := second.Wait(); code != 1 {
		t.Errorf("exit code %d", code)
	}
	second.WaitForAt("FTL", "Error listening on port: "+s.Addr()+`, "listen tcp`)
	wire.Ready(t, local(t, s))
}
