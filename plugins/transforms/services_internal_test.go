package transforms

import (
	"reflect"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestTenantLearnsOnlyTheAccountOfAForeignPublisher(t *testing.T) {
	t.Parallel()
	ann := transform.Identity{User: "ann", Account: "A", Tags: []string{"x"}, Address: "192.0.2.1", ID: 7}
	for tenant, want := range map[string]transform.Identity{"": ann, "A": ann, "B": {Account: "A"}} {
		g := &generation{Transform: new(config.Transform), host: &driverHost{tenant: tenant}}
		original := &transform.Batch{Publisher: new(ann)}
		if _, got := g.scope(t.Context(), original); !reflect.DeepEqual(*got.Publisher, want) {
			t.Errorf("the tenant %q sees %+v, want %+v", tenant, got.Publisher, want)
		}
		if !reflect.DeepEqual(*original.Publisher, ann) {
			t.Errorf("the tenant %q has changed the publisher to %+v", tenant, original.Publisher)
		}
	}
}
