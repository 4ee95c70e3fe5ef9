package plugin

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/shortdir"
)

func TestListenerReplacesOnlyASocketThatNobodyServes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(shortdir.New(t), "socket")
	killed, err := listenOn("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := listenOn("unix", path); err == nil {
		t.Error("the socket of a running plugin was replaced")
	}
	killed.(*net.UnixListener).SetUnlinkOnClose(false)
	_ = killed.Close()
	restarted, err := listenOn("unix", path)
	if err != nil {
		t.Fatalf("the socket of a killed plugin is in the way: %v", err)
	}
	_ = restarted.Close()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := listenOn("unix", path); err == nil {
		t.Error("an ordinary file was replaced")
	}
}

func TestListenRefusesArgumentsThatWouldHaveNoEffect(t *testing.T) {
	t.Parallel()
	address := "unix:" + filepath.Join(t.TempDir(), "absent", "socket")
	for args, want := range map[string]string{
		"-ca brokers.pem":      "give -cert, -key and -ca together",
		"-key key.pem":         "give -cert, -key and -ca together",
		"-cert cert.pem":       "give -cert, -key and -ca together",
		"stray -cert cert.pem": `unexpected argument "stray"`,
	} {
		err := listen(Drivers{}, append([]string{"-address", address}, strings.Fields(args)...), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", args, err, want)
		}
	}
}
