package main

// Decides which expressions are variables that several goroutines may reach.

import (
	"go/ast"
	"go/token"
	"go/types"
)

func unparen(e ast.Expr) ast.Expr {
	for {
		inner, isParen := e.(*ast.ParenExpr)
		if !isParen {
			return e
		}
		e = inner.X
	}
}

// is tells whether the underlying type of an expression is a T.
func is[T types.Type](r *rewriter, e ast.Expr) bool {
	of := r.info.TypeOf(e)
	if of == nil {
		return false
	}
	_, isT := of.Underlying().(T)
	return isT
}

// sharedLocals finds those whose address is taken, and those that change although a closure has
// captured them.
func (r *rewriter) sharedLocals(tree *ast.File) map[types.Object]bool {
	shared, captured, changed := map[types.Object]bool{}, map[types.Object]bool{}, map[types.Object]bool{}
	ast.Inspect(tree, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.UnaryExpr:
			if node.Op == token.AND {
				shared[r.rootOf(node.X)] = true
			}
		case *ast.AssignStmt:
			for _, target := range node.Lhs {
				if name, isName := target.(*ast.Ident); !isName || r.info.Defs[name] == nil {
					changed[r.rootOf(target)] = true
				}
			}
		case *ast.IncDecStmt:
			changed[r.rootOf(node.X)] = true
		case *ast.RangeStmt:
			changed[r.rootOf(node.Key)], changed[r.rootOf(node.Value)] = true, true
		case *ast.FuncLit:
			ast.Inspect(node.Body, func(inner ast.Node) bool {
				if name, isName := inner.(*ast.Ident); isName {
					if used := r.info.Uses[name]; used != nil && (used.Pos() < node.Pos() || used.Pos() > node.End()) {
						captured[used] = true
					}
				}
				return true
			})
		}
		return true
	})
	for variable := range captured {
		shared[variable] = shared[variable] || changed[variable]
	}
	return shared
}

// rootOf is the variable of which an expression is a part, or nil.
func (r *rewriter) rootOf(e ast.Expr) types.Object {
	switch e := unparen(e).(type) {
	case *ast.Ident:
		return r.info.ObjectOf(e)
	case *ast.SelectorExpr:
		if is[*types.Struct](r, e.X) {
			return r.rootOf(e.X)
		}
	case *ast.IndexExpr:
		if is[*types.Array](r, e.X) {
			return r.rootOf(e.X)
		}
	}
	return nil
}

// isShared is true only for an expression that has an address.
func (r *rewriter) isShared(e ast.Expr) bool {
	switch e := unparen(e).(type) {
	case *ast.Ident:
		variable, isVariable := r.info.Uses[e].(*types.Var)
		return isVariable && !variable.IsField() && (variable.Parent() == variable.Pkg().Scope() || r.shared[variable])
	case *ast.SelectorExpr:
		selection := r.info.Selections[e]
		if selection == nil {
			return r.isShared(e.Sel)
		}
		return selection.Kind() == types.FieldVal && (selection.Indirect() || r.isShared(e.X))
	case *ast.IndexExpr:
		return is[*types.Slice](r, e.X) || is[*types.Pointer](r, e.X) || is[*types.Array](r, e.X) && r.isShared(e.X)
	case *ast.StarExpr:
		return true
	}
	return false
}

// maySynchronize is true if one of the expressions calls a function or receives from a channel.
func (r *rewriter) maySynchronize(all ...ast.Expr) (may bool) {
	for _, e := range all {
		ast.Inspect(e, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.CallExpr:
				callee := r.info.Types[node.Fun]
				may = may || !callee.IsType() && !callee.IsBuiltin()
			case *ast.UnaryExpr:
				may = may || node.Op == token.ARROW
			case *ast.FuncLit:
				return false
			}
			return true
		})
	}
	return may
}

// isRepeatable tells whether the targets of an assignment mean the same variables after it.
func (r *rewriter) isRepeatable(targets []ast.Expr) bool {
	isAssigned, isRepeatable := map[string]bool{}, !r.maySynchronize(targets...)
	for _, target := range targets {
		isAssigned[types.ExprString(unparen(target))] = true
	}
	for _, target := range targets {
		indexed := map[string]bool{}
		ast.Inspect(target, func(node ast.Node) bool {
			if part, isExpr := node.(ast.Expr); isExpr && unparen(part) != unparen(target) {
				isRepeatable = isRepeatable && !isAssigned[types.ExprString(part)]
			}
			// As in `a[a[0]] = 1`.
			if element, isElement := node.(*ast.IndexExpr); isElement {
				isRepeatable = isRepeatable && !indexed[types.ExprString(element.X)]
				indexed[types.ExprString(element.X)] = true
			}
			return true
		})
		isRepeatable = isRepeatable && r.file.Line(target.Pos()) == r.file.Line(target.End())
	}
	return isRepeatable
}
