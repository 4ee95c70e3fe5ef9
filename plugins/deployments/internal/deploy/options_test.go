package deploy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
)

func TestUpgradesKeepTheOptionsThatTheyDoNotName(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var current api.Options
	want := make(map[[2]string]float64) // by option and member
	for range 2000 {
		key := [2]string{[]string{"order", "timeout", limitsKey, grantsKey}[random.IntN(4)]}
		value := fmt.Sprint(random.IntN(3))
		if key[0] == limitsKey || key[0] == grantsKey {
			key[1] = fmt.Sprint("m", random.IntN(3))
		}
		want[key] = float64(value[0] - '0')
		if value == "0" {
			value = "null"
			delete(want, key)
		}
		if key[1] != "" {
			value = fmt.Sprintf(`{%q: %s}`, key[1], value)
		}
		var err error
		current, err = mergeOptions(current, api.Options{key[0]: json.RawMessage(value)})
		if err != nil {
			t.Fatal(err)
		}
		got := make(map[[2]string]float64)
		for name, text := range current {
			var number float64
			var members map[string]float64
			if json.Unmarshal(text, &number) == nil {
				got[[2]string{name}] = number
			} else if json.Unmarshal(text, &members) != nil || len(members) == 0 {
				t.Fatalf("%s is %s", name, text)
			}
			for member, number := range members {
				got[[2]string{name, member}] = number
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestChunkSubjectsRoundTrip(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	for range 1000 {
		size, offset := random.IntN(1000)-10, random.IntN(1000)-10
		gotSize, gotOffset, err := parseUpload(api.UploadSubject(size, offset))
		valid := offset >= 0 && offset <= size
		if valid != (err == nil) || valid && (gotSize != int64(size) || gotOffset != int64(offset)) {
			t.Fatalf("%d and %d become %d and %d, %v", size, offset, gotSize, gotOffset, err)
		}
	}
}

// FuzzRequest checks that no request gives a module anything but its sandbox.
func FuzzRequest(f *testing.F) {
	f.Add(`{"on": "publish", "subjects": "a", "grants": {"clock": true}, "config": {"a": [1, null]}}`, "10.5")
	f.Add(`{"on": "publish", "subjects": "a", "PROCESS": "/bin/sh", "Grants": {"FILES": "."}}`, "-1.x")
	f.Fuzz(func(t *testing.T, text, chunk string) {
		if size, offset, err := parseUpload(api.UploadPrefix + chunk); err == nil && (offset < 0 || offset > size) {
			t.Fatalf("accepted offset %d of %d", offset, size)
		}
		request := api.DeployRequest{Name: "n", Kind: api.WASM, Digest: api.Digest(nil)}
		if json.Unmarshal([]byte(text), &request.Options) != nil {
			return
		}
		v, err := nextVersion(nil, &request, 1)
		if err != nil {
			return
		}
		read, err := configOf(&rollout.Candidate{Name: "n", Version: v})
		if err != nil {
			return
		}
		files := field(field(read.Beside, grantsKey), "files")
		if read.Name != "n" || read.WASM != v.Digest || read.Named() != 1 || !read.Required || files != nil {
			t.Fatalf("accepted %+v", read)
		}
	})
}

func TestEmptyListDoesNotSelectEverything(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"accounts", "Accounts", "kinds"} {
		empty := api.Options{key: json.RawMessage("[ ]")}
		if merged, err := mergeOptions(nil, empty); err == nil {
			t.Errorf("%s: got %s", key, merged)
		}
		if _, err := mergeOptions(empty, nil); err != nil {
			t.Errorf("%s of a stored version: %v", key, err)
		}
		if _, err := mergeOptions(empty, api.Options{key: json.RawMessage("null")}); err != nil {
			t.Errorf("unsetting %s: %v", key, err)
		}
	}
}
