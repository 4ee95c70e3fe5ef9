package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"
)

// An internal type is one from a package of the module that the promise does not list.

// surface holds every name that the promise covers, such as "cmd/program.Server.Start".
type surface map[string]export

type export struct {
	shape   string // see [shape]
	aliased bool   // it is an alias of an internal type, or is reached through one
	leaks   bool   // its declaration in a promised package mentions an internal type
}

// brokenAliases compares what package apidiff does not: to it, a type of another package is only a name.
func brokenAliases(before, after surface) (findings []string) {
	for name, old := range before {
		current, exists := after[name]
		switch {
		case !old.aliased:
		case !exists:
			findings = append(findings, name+": removed")
		case current.shape != old.shape:
			findings = append(findings, fmt.Sprintf("%s: changed from %s to %s", name, old.shape, current.shape))
		}
	}
	return findings
}

func newLeaks(before, after surface) (findings []string) {
	for name, e := range after {
		if e.leaks && !before[name].leaks {
			findings = append(findings, name+": mentions an internal type")
		}
	}
	return findings
}

func surfaceOf(all api) surface {
	found := make(surface)
	for _, target := range targets {
		c := collector{module: all.modules[target.goos].Path, promise: all.promise, found: found}
		for _, p := range all.modules[target.goos].Packages {
			for _, name := range p.Scope().Names() {
				if object := p.Scope().Lookup(name); object.Exported() {
					c.add(strings.TrimPrefix(p.Path(), c.module+"/")+"."+name, object)
				}
			}
		}
	}
	return found
}

// collector fills the surface of a module.
type collector struct {
	module  string
	promise promise
	found   surface
}

func (c collector) add(name string, object types.Object) {
	t := object.Type()
	if _, isType := object.(*types.TypeName); !isType {
		c.found[name] = export{leaks: c.mentionsInternal(t)}
		return
	}
	if alias, isAlias := t.(*types.Alias); isAlias {
		internal := c.mentionsInternal(alias.Rhs())
		c.found[name] = export{shape: shape(t.Underlying()), aliased: internal, leaks: internal}
		c.addAliased(name, alias.Rhs(), nil)
		return
	}
	_, isStruct := t.Underlying().(*types.Struct)
	onlyMembers := isStruct || types.IsInterface(t)
	c.found[name] = export{shape: shape(t.Underlying()), leaks: !onlyMembers && c.mentionsInternal(t.Underlying())}
	for _, member := range members(t) {
		c.found[name+"."+member.Name()] = export{shape: shape(member.Type()), leaks: c.mentionsInternal(member.Type())}
	}
}

// addAliased adds the members of the internal types in t, and continues into their fields. The types in outer are
// those on the way here.
func (c collector) addAliased(name string, t types.Type, outer []*types.TypeName) {
	for _, mentioned := range mentions(t) {
		if !c.isInternal(mentioned) || slices.Contains(outer, mentioned) {
			continue
		}
		for _, member := range members(mentioned.Type()) {
			path := name + "." + member.Name()
			c.found[path] = export{shape: shape(member.Type()), aliased: true}
			if _, isField := member.(*types.Var); isField {
				c.addAliased(path, member.Type(), append(slices.Clip(outer), mentioned))
			}
		}
	}
}

func (c collector) mentionsInternal(t types.Type) bool {
	return slices.ContainsFunc(mentions(t), c.isInternal)
}

func (c collector) isInternal(name *types.TypeName) bool {
	ours := name.Pkg() != nil && strings.HasPrefix(name.Pkg().Path(), c.module+"/")
	return ours && !c.promise.covers(c.module, name.Pkg().Path())
}
