//go:build integration

package identities

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

// visit calls found with the path of each field below v, and says whether it is set.
func visit(path string, v reflect.Value, found func(path string, isSet bool)) {
	switch {
	case v.Kind() == reflect.Pointer && v.IsNil():
		visit(path, reflect.Zero(v.Type().Elem()), found)
	case v.Kind() == reflect.Pointer:
		visit(path, v.Elem(), found)
	case v.Kind() == reflect.Struct && v.Type().PkgPath() == reflect.TypeFor[auth.Identity]().PkgPath():
		for i := range v.NumField() {
			visit(strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), v.Field(i), found)
		}
	default:
		found(path, !v.IsZero())
	}
}

func TestEveryFieldOfAnIdentityHasARow(t *testing.T) {
	t.Parallel()
	forPlugins, forBackends := make(map[string]bool), make(map[string]bool)
	for _, row := range Rows {
		visit("", reflect.ValueOf(row.Want), func(path string, isSet bool) {
			forPlugins[path] = forPlugins[path] || isSet
			forBackends[path] = forBackends[path] || isSet && row.JSON != ""
		})
	}
	for path, hasRow := range forPlugins {
		switch {
		case slices.Contains(setByBroker, path):
		case !hasRow:
			t.Errorf("no row sets %s", path)
		case !forBackends[path] && !slices.Contains(onlyPlugins, path):
			t.Errorf("no row with JSON sets %s", path)
		}
	}
}

func TestEveryMemberIsDeclaredAndDocumented(t *testing.T) {
	t.Parallel()
	for file, around := range map[string][2]string{
		"sdk/guest/typescript/trellis.d.ts": {"    ", "?: "},
		"auth-drivers/http/README.md":       {"`", "`"},
		"auth-drivers/sql/README.md":        {"`", "`"},
		"docs/plugins/auth.md":              {"`", "`"},
	} {
		text, err := os.ReadFile("../../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range Rows {
			var members map[string]any
			if err := json.Unmarshal([]byte(row.JSON), &members); err != nil && row.JSON != "" {
				t.Fatal(err)
			}
			for member := range members {
				if !strings.Contains(string(text), around[0]+member+around[1]) {
					t.Errorf("%s lacks %s", file, member)
				}
			}
		}
	}
}
