//go:build integration

package auth

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/freeport"
)

func TestSilentCalloutServiceIsAnOutageForAnHTTPCaller(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	config := calloutConfig(publicKey(t, created(t, nkeys.CreateAccount)), "")
	start(t, strings.Replace(config, "timeout: 4", "timeout: 1", 1)+
		fmt.Sprintf("modules { httpapi { listen: %q } }", address))
	response, err := http.Post("http://ann:secret@"+address+"/v1/publish/a", "text/plain", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got the status %d", response.StatusCode)
	}
}
