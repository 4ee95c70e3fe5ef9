//go:build integration

package examples

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/shoptest"
)

// customer makes the requests of the shop's page.
type customer struct {
	t           *testing.T
	client      *http.Client
	origin, api string
	news        *bufio.Scanner
}

func signUp(t *testing.T, site *shoptest.Site, api, name string) *customer {
	jar, _ := cookiejar.New(nil) // never fails
	c := &customer{t: t, client: &http.Client{Jar: jar, Timeout: 2 * timeout}, origin: site.Origin, api: api}
	c.send(http.MethodPost, site.Origin+"/session", "name="+name, http.StatusCreated)
	c.news = bufio.NewScanner(c.send(http.MethodGet, api+"/v1/streams/NEWS/events", "", http.StatusOK))
	return c
}

func (c *customer) send(method, url, body string, status int) io.Reader {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	request.Header.Set("Origin", c.origin)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := c.client.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != status {
		problem, _ := io.ReadAll(response.Body)
		c.t.Fatalf("%s %s: got %s, want %d: %s", method, url, response.Status, status, problem)
	}
	return response.Body
}

// order places an order, and expects its result as the next event.
func (c *customer) order(item, country, want string) {
	c.t.Helper()
	c.place(item, country)
	c.expect(want)
}

func (c *customer) place(item, country string) {
	c.t.Helper()
	body := fmt.Sprintf(`{"item":%q,"country":%q}`, item, country)
	c.send(http.MethodPost, c.api+"/v1/store/orders.new", body, http.StatusOK)
}

// limitNews sets the largest message that her stream takes.
func (c *customer) limitNews(size int) {
	c.t.Helper()
	config := fmt.Sprintf(`{"name":"NEWS","subjects":["news.>"],"max_msgs":1000,"max_msg_size":%d}`, size)
	c.send(http.MethodPost, c.api+"/v1/request/$JS.API.STREAM.UPDATE.NEWS?timeout=30s", config, http.StatusOK)
}

func (c *customer) expect(want string) {
	c.t.Helper()
	for c.news.Scan() {
		data, isData := strings.CutPrefix(c.news.Text(), "data: ")
		if !isData {
			continue
		}
		var event struct{ Data string }
		if err := json.Unmarshal([]byte(data), &event); err != nil || event.Data != want {
			c.t.Fatalf("got %s, want %s", data, want)
		}
		return
	}
	c.t.Fatalf("the events have ended: %v", c.news.Err())
}

func TestShopShowsEachCustomerHerOwnResultsUntilSheLeaves(t *testing.T) {
	t.Parallel()
	site, address := shoptest.New(t), freeport.Addr(t)
	api := "http://" + address
	shop := site.Launch(t, site.Config(t, address), "-api", api)
	shop.WaitFor(shoptest.Ready)

	// The cookie of a page on localhost would not reach the API.
	page, err := http.Get(strings.Replace(site.Origin, "127.0.0.1", "localhost", 1))
	if err != nil {
		t.Fatal(err)
	}
	page.Body.Close()
	if shown := page.Request.URL.String(); shown != site.Origin+"/" || page.StatusCode != http.StatusOK {
		t.Errorf("localhost leads to %s: %s", shown, page.Status)
	}

	ann, bob := signUp(t, site, api, "Ann"), signUp(t, site, api, "Bob")
	ann.order("tea", "DE", `{"order":1,"item":"tea","region":"eu","paid":true,"cents":450}`)
	bob.order("cake", "US", `{"order":2,"item":"cake","region":"us","paid":false,"cents":0}`)
	ann.send(http.MethodPost, api+"/v1/store/orders.new", `{"item":"tea","country":"Japan"}`, http.StatusForbidden)
	ann.order("cocoa", "JP", `{"order":3,"item":"cocoa","region":"world","paid":true,"cents":520}`)

	ann.send(http.MethodDelete, site.Origin+"/session", "", http.StatusNoContent)
	for ann.news.Scan() {
	}
	if err := ann.news.Err(); err != nil {
		t.Errorf("the server has not ended the events of a removed customer: %v", err)
	}
	// The country decides the region, whatever the subject says and however the JSON is spelled.
	bob.send(http.MethodPost, api+"/v1/store/orders.us", `{"country": "\u0046R", "item": "coffee"}`, http.StatusOK)
	bob.expect(`{"order":4,"item":"coffee","region":"eu","paid":true,"cents":700}`)

	// Billing takes only signed orders, and gets one again until its result is stored.
	bob.send(http.MethodPost, site.Origin+"/orders", `{"item":"tea"}`, http.StatusUnauthorized)
	bob.limitNews(1)
	bob.place("tea", "US")
	shop.WaitFor("message size exceeds")
	bob.limitNews(-1)
	bob.expect(`{"order":5,"item":"tea","region":"us","paid":true,"cents":450}`)
	stop(t, shop)
}

func TestShopRefusesRegionsThatItsTransformCannotUse(t *testing.T) {
	t.Parallel()
	site := shoptest.New(t)
	for mistake, want := range map[string]string{
		"Germany: eu": "a country has two capital letters",
		`DE: "e.u"`:   "a region has 1 to 15 lower-case letters",
	} {
		config := strings.Replace(site.Config(t, freeport.Addr(t)), "DE: eu", mistake, 1)
		shop := site.Launch(t, config)
		if code := shop.Wait(); code == 0 || !strings.Contains(shop.Stderr(), want) {
			t.Errorf("%s: exit code %d, want a failure with %q:\n%s", mistake, code, want, shop.Stderr())
		}
	}
}
