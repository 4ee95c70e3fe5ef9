package logging

import (
	"bufio"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/transcript"
)

func TestSyslogAddresses(t *testing.T) {
	tests := []struct {
		address  string
		networks []string
		at       string
		wrong    string
	}{
		{"udp://h:1", []string{"udp"}, "h:1", ""},
		{"tcp://127.0.0.1:1", []string{"tcp"}, "127.0.0.1:1", ""},
		{"udp://[::1]:1", []string{"udp"}, "[::1]:1", ""},
		{"syslog://h:5140", []string{"udp"}, "h:5140", ""},
		{"syslog://h", []string{"udp"}, "h:514", ""},
		{"tcp://h", []string{"tcp"}, "h:514", ""},
		{"unix:///run/log", []string{"unixgram", "unix"}, "/run/log", ""},
		{"http://h:1", nil, "", `error invalid network type: "http"`},
		{"h", nil, "", `error invalid network type: ""`},
		{"127.0.0.1:1", nil, "", "error connecting to syslog: parse "},
		{"", nil, "", `error invalid network type: ""`},
	}
	for _, test := range tests {
		networks, at, err := parseSyslog(test.address)
		if test.wrong != "" {
			if err == nil || !strings.HasPrefix(err.Error(), test.wrong) {
				t.Errorf("%q: error %v, want %s", test.address, err, test.wrong)
			}
			continue
		}
		if err != nil || !slices.Equal(networks, test.networks) || at != test.at {
			t.Errorf("%q: %q, %q, %v", test.address, networks, at, err)
		}
	}
}

// An address is refused, or names networks and where to go there.
func FuzzSyslogAddress(f *testing.F) {
	for _, seed := range []string{"udp://h:1", "syslog://h", "unix:///p", "tcp://[::1]", "x", "udp://%zz", "tcp://]", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, address string) {
		networks, at, err := parseSyslog(address)
		if err != nil {
			return
		}
		if len(networks) == 0 {
			t.Fatalf("%q: no network", address)
		}
		if networks[0] == "unixgram" {
			return
		}
		if _, port, err := net.SplitHostPort(at); err != nil || port == "" {
			t.Errorf("%q leads to %q: %v", address, at, err)
		}
	})
}

var remoteForm = regexp.MustCompile(`^<\d>\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(Z|[+-]\d\d:\d\d) \S+ trellis\[7\]: `)

func TestRemoteSyslogOverUDP(t *testing.T) {
	peer, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	stderr := transcript.New()
	l := opened(t, config.Logging{Debug: true, Trace: true, RemoteSyslog: "udp://" + peer.LocalAddr().String()}, stderr)
	l.Noticef("hello")
	l.Warnf("hello")
	l.Errorf("hello")
	l.Debugf("hello")
	l.Tracef("hello")
	l.Fatalf("hello")
	l.Tracef("%s", strings.Repeat("x", 1<<17)) // more than fits
	datagram := make([]byte, 1<<16)
	receive := func() string {
		t.Helper()
		if err := peer.SetReadDeadline(time.Now().Add(transcript.Patience)); err != nil {
			t.Fatal(err)
		}
		n, _, err := peer.ReadFrom(datagram)
		if err != nil {
			t.Fatal(err)
		}
		return string(datagram[:n])
	}
	for _, priority := range []string{"<5>", "<4>", "<3>", "<7>", "<5>", "<2>"} {
		if got := receive(); !strings.HasPrefix(got, priority) || !remoteForm.MatchString(got) || !strings.HasSuffix(got, ": hello\n") {
			t.Errorf("received %q, want priority %s", got, priority)
		}
	}
	if got := receive(); !strings.HasSuffix(got, "x\n") || len(got) < maxMessage {
		t.Errorf("received %d bytes of a long line", len(got))
	}
	if stderr.String() != "" {
		t.Errorf("stderr has %q", stderr)
	}
}

// With nobody behind a UDP address, lines are gone, and nobody notices.
func TestRemoteSyslogOverUDPThatIsGone(t *testing.T) {
	peer, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := peer.LocalAddr().String()
	stderr := transcript.New()
	l := opened(t, config.Logging{RemoteSyslog: "udp://" + address}, stderr)
	peer.Close()
	for range 5 {
		l.Noticef("nobody listens")
	}
	peer, err = net.ListenPacket("udp", address)
	if err != nil {
		t.Skip("the port was taken by another:", err)
	}
	defer peer.Close()
	l.Noticef("back")
	if err := peer.SetReadDeadline(time.Now().Add(transcript.Patience)); err != nil {
		t.Fatal(err)
	}
	datagram := make([]byte, 1000)
	if n, _, err := peer.ReadFrom(datagram); err != nil || !strings.HasSuffix(string(datagram[:n]), ": back\n") {
		t.Errorf("%v, received %q", err, datagram[:n])
	}
	if stderr.String() != "" {
		t.Errorf("stderr has %q", stderr)
	}
}

// peer is a syslog that takes lines over TCP.
type peer struct {
	t        *testing.T
	listener net.Listener
	conn     net.Conn
	lines    *bufio.Reader
}

func (p *peer) accept() {
	p.t.Helper()
	conn, err := p.listener.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := conn.SetReadDeadline(time.Now().Add(transcript.Patience)); err != nil {
		p.t.Fatal(err)
	}
	p.conn, p.lines = conn, bufio.NewReader(conn)
}

func (p *peer) expect(text string) {
	p.t.Helper()
	line, err := p.lines.ReadString('\n')
	if err != nil || !remoteForm.MatchString(line) || !strings.Contains(line, ": "+text) {
		p.t.Fatalf("%v, received %q, want %q", err, line, text)
	}
}

// A syslog that goes away and comes back gets what was logged meanwhile.
func TestRemoteSyslogOverTCPThatIsGone(t *testing.T) {
	listener, err := net.Listen("tcp", freeport.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	p := &peer{t: t, listener: listener}
	address := listener.Addr().String()
	stderr := transcript.New()
	l := openedToFail(t, config.Logging{RemoteSyslog: "tcp://" + address}, stderr)
	p.accept()
	l.Noticef("before")
	p.expect("before")
	listener.Close()
	p.conn.Close()
	waitUntil(t, func() bool { return l.writer.to.(*syslog).conn.gone.Load() })
	l.Noticef("away 1")
	stderr.WaitFor(t, `cannot write the log: error connecting to syslog: "dial tcp `+address+": connect")
	l.Noticef("away 2")
	if p.listener, err = net.Listen("tcp", address); err != nil {
		t.Fatal(err)
	}
	defer p.listener.Close()
	p.accept()
	defer p.conn.Close()
	p.expect("away 1")
	p.expect("The log could not be written for ")
	p.expect("away 2")
	l.Noticef("back")
	p.expect("back")
	if strings.Count(stderr.String(), "\n") != 1 {
		t.Errorf("stderr has %q", stderr)
	}
}

func TestRemoteSyslogThatCannotBeReached(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := listener.Addr().String()
	listener.Close()
	_, err = Open(&config.Logging{RemoteSyslog: "tcp://" + address}, process(nil))
	if err == nil || !strings.HasPrefix(err.Error(), `error connecting to syslog: "dial tcp `+address+`: `) || !strings.HasSuffix(err.Error(), `"`) {
		t.Errorf("error %v", err)
	}
}

// socket listens at a path for datagrams.
func socket(t *testing.T) (path string, conn net.PacketConn) {
	t.Helper()
	path = filepath.Join(shortdir.New(t), "s")
	conn, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Skip("no sockets with a path here:", err)
	}
	t.Cleanup(func() { conn.Close() })
	return path, conn
}

var localForm = regexp.MustCompile(`^<29>[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d trellis\[7\]: hello\n$`)

func TestRemoteSyslogAtAPath(t *testing.T) {
	path, conn := socket(t)
	l := opened(t, config.Logging{RemoteSyslog: "unix://" + path}, transcript.New())
	l.Noticef("hello")
	datagram := make([]byte, 1000)
	n, _, err := conn.ReadFrom(datagram)
	want := strings.Replace(localForm.String(), "<29>", "<5>", 1)
	if got := string(datagram[:n]); err != nil || !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("%v, received %q", err, got)
	}
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
}
