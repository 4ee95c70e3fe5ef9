package account

import (
	"runtime"
	"sync"
	"weak"

	"github.com/trellismq/trellis/sdk/auth"
)

// Compiler compiles permissions and caches each result while it is in use, so that the connections of one user share
// it. The zero Compiler is ready and safe for concurrent use.
//
// Permissions are keyed by address, so they must not change once compiled.
type Compiler struct {
	compiled sync.Map // weak.Pointer[auth.Permissions] to weak.Pointer[Permissions]
}

// Compile is like the function [Compile], with caching.
func (c *Compiler) Compile(p *auth.Permissions) (*Permissions, error) {
	if p == nil {
		return nil, nil
	}
	from := weak.Make(p)
	if known, ok := c.compiled.Load(from); ok {
		if shared := known.(weak.Pointer[Permissions]).Value(); shared != nil {
			return shared, nil
		}
	}
	compiled, err := Compile(p)
	if err != nil {
		return nil, err
	}
	to := weak.Make(compiled)
	c.compiled.Store(from, to)
	runtime.AddCleanup(compiled, func(struct{}) { c.compiled.CompareAndDelete(from, to) }, struct{}{})
	return compiled, nil
}
