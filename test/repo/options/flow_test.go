package options

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// flow says where the values of variables and fields go.
type flow struct {
	*program
	copies  map[*types.Var][]*types.Var
	applied map[*types.Var]bool // by a use that is neither a copy nor in monitoring
}

// isMonitoring reports whether a file only describes the server.
func isMonitoring(file string) bool {
	return strings.HasPrefix(file, "plugins/monitor/") || strings.Contains(path.Base(file), "monitor.go")
}

// isSent reports whether a field leaves the program in a document other than those of monitoring.
func isSent(field *types.Var, tag string) bool {
	reports := strings.HasSuffix(field.Pkg().Path(), "plugins/monitor")
	return strings.Contains(tag, "json:") && !reports
}

func trace(p *program) *flow {
	f := &flow{program: p, copies: make(map[*types.Var][]*types.Var), applied: make(map[*types.Var]bool)}
	for name, file := range p.files {
		walk(file, func(node ast.Node, ancestors []ast.Node) {
			switch node := node.(type) {
			case *ast.StructType:
				if fields, ok := p.TypeOf(node).(*types.Struct); ok {
					for i := range fields.NumFields() {
						f.apply(fields.Field(i), isSent(fields.Field(i), fields.Tag(i)))
					}
				}
			case *ast.Ident:
				if v := f.source(node); v != nil {
					targets, applied := f.follow(node, ancestors)
					f.copies[v] = append(f.copies[v], targets...)
					f.apply(v, applied && !isMonitoring(name))
				}
			}
		})
	}
	return f
}

// source returns the variable that an identifier uses, or the result of the function that it names, or nil.
func (f *flow) source(name *ast.Ident) *types.Var {
	if f.Uses[name] == nil {
		return nil
	}
	if function, ok := f.named(name).(*types.Func); ok {
		return resultOf(function)
	}
	return f.variable(name)
}

// resultOf returns the only result of a function, or nil. A method has none here: an interface may hide its callers.
func resultOf(function *types.Func) *types.Var {
	signature := function.Signature()
	if signature.Recv() != nil || signature.Results().Len() != 1 {
		return nil
	}
	return signature.Results().At(0)
}

func (f *flow) apply(v *types.Var, applied bool) {
	if applied {
		f.applied[v] = true
	}
}

// hasEffect reports whether the value of a variable, or any copy of it, is applied.
func (f *flow) hasEffect(start *types.Var) bool {
	seen := map[*types.Var]bool{start: true}
	for queue := []*types.Var{start}; len(queue) > 0; queue = queue[1:] {
		v := queue[0]
		if v == nil || f.applied[v] || !isOurs(v) { // nil is a target that cannot be followed
			return true
		}
		for _, target := range f.copies[v] {
			if !seen[target] {
				seen[target] = true
				queue = append(queue, target)
			}
		}
	}
	return false
}

// follow returns the variables that take the value of an expression, or that it is applied. A write yields neither.
func (f *flow) follow(e ast.Expr, ancestors []ast.Node) (targets []*types.Var, applied bool) {
	above := ancestors[:len(ancestors)-1]
	switch parent := ancestors[len(ancestors)-1].(type) {
	case *ast.ParenExpr, *ast.StarExpr, *ast.UnaryExpr, *ast.BinaryExpr:
		return f.follow(parent.(ast.Expr), above)
	case *ast.SelectorExpr:
		if parent.Sel == e || isOption(f.TypeOf(e)) {
			return f.follow(parent, above)
		}
	case *ast.CallExpr:
		return f.followCall(e, parent, above)
	case *ast.KeyValueExpr:
		field := f.variable(parent.Key)
		if field != nil && field.IsField() && parent.Key == e {
			return nil, false
		}
		if field != nil && field.IsField() {
			return []*types.Var{field}, false
		}
	case *ast.AssignStmt:
		if slices.Contains(parent.Lhs, e) {
			return nil, false
		}
		if len(parent.Lhs) == len(parent.Rhs) {
			return []*types.Var{f.variable(parent.Lhs[slices.Index(parent.Rhs, e)])}, false
		}
	case *ast.ReturnStmt:
		return f.followReturn(above)
	case *ast.IfStmt:
		return f.assignedBy(parent)
	}
	return nil, true
}

func (f *flow) followCall(e ast.Expr, call *ast.CallExpr, above []ast.Node) (targets []*types.Var, applied bool) {
	callee := f.named(call.Fun)
	index := slices.Index(call.Args, e)
	function, isFunction := callee.(*types.Func)
	isConversion := f.Types[call.Fun].IsType()
	switch {
	case index < 0 && isFunction: // the result of a function, or of an option's method
		return f.follow(call, above)
	case isConversion, callee != nil && slices.Contains([]string{"min", "max", "new", "Or"}, callee.Name()):
		return f.follow(call, above)
	case isOption(f.TypeOf(e)) && callee != nil && callee.Name() == "NewTable":
		return nil, false
	}
	if !isFunction || function.Signature().Variadic() || isAbstract(function) {
		return nil, true
	}
	return []*types.Var{function.Signature().Params().At(index)}, false
}

func (f *flow) followReturn(above []ast.Node) (targets []*types.Var, applied bool) {
	for _, node := range slices.Backward(above) {
		switch function := node.(type) {
		case *ast.FuncLit:
			return nil, f.boundField(function) == nil
		case *ast.FuncDecl:
			if result := resultOf(f.Defs[function.Name].(*types.Func)); result != nil {
				return []*types.Var{result}, false
			}
		}
	}
	return nil, true
}

func isAbstract(function *types.Func) bool {
	receiver := function.Signature().Recv()
	return receiver != nil && types.IsInterface(receiver.Type())
}

// assignedBy returns the targets of an if statement that does nothing but assign.
func (f *flow) assignedBy(s *ast.IfStmt) (targets []*types.Var, applied bool) {
	for _, statement := range s.Body.List {
		assignment, ok := statement.(*ast.AssignStmt)
		if !ok || s.Else != nil || assignment.Tok != token.ASSIGN {
			return nil, true
		}
		for _, target := range assignment.Lhs {
			targets = append(targets, f.variable(target))
		}
	}
	return targets, false
}
