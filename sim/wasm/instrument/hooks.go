package main

// Puts a call of the package probe around each access to a shared variable, and each use of a lock.

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// walk treats each expression below the node as a value.
func (r *rewriter) walk(root ast.Node) {
	ast.Inspect(root, func(node ast.Node) (descends bool) {
		switch node := node.(type) {
		case *ast.FieldList, *ast.TypeSpec:
		case *ast.BlockStmt:
			return r.markList(node.List)
		case *ast.CaseClause:
			return r.markList(node.Body)
		case *ast.CommClause:
			if receive, isAssigned := node.Comm.(*ast.AssignStmt); isAssigned {
				r.taking(receive.Lhs[0], node.Colon+1)
			}
			return r.markList(node.Body)
		case *ast.AssignStmt:
			r.assignment(node)
			if first, isUnary := node.Rhs[0].(*ast.UnaryExpr); isUnary && first.Op == token.ARROW && r.isInList[node] {
				r.taking(node.Lhs[0], node.End())
			}
		case *ast.IncDecStmt:
			r.target(node.X)
		case *ast.RangeStmt:
			r.loop(node)
		case *ast.ForStmt:
			if r.ReportsTurns && (node.Cond == nil || node.Post == nil) {
				r.insert(node.Body.Lbrace+1, fmt.Sprintf("%s.Turn(%d);", probe, r.file.Line(node.Pos())))
			}
			return true
		case *ast.SendStmt:
			r.send(node)
		case *ast.DeferStmt:
			r.isPostponed[node.Call] = true
			return true
		case *ast.GoStmt:
			r.isPostponed[node.Call] = true
			return true
		case ast.Expr:
			return r.value(node)
		default:
			return true
		}
		return false
	})
}

func (r *rewriter) markList(statements []ast.Stmt) (descends bool) {
	for _, statement := range statements {
		r.isInList[statement] = true
	}
	return true
}

func (r *rewriter) value(e ast.Expr) (descends bool) {
	if known := r.info.Types[e]; known.IsType() || known.Value != nil {
		return false
	}
	switch e := e.(type) {
	case *ast.Ident, *ast.SelectorExpr, *ast.IndexExpr, *ast.StarExpr:
		r.access(e, "Read")
	case *ast.UnaryExpr:
		if e.Op != token.AND {
			return true
		}
		r.operands(e.X)
	case *ast.SliceExpr:
		r.container(e.X)
		for _, bound := range []ast.Expr{e.Low, e.High, e.Max} {
			if bound != nil {
				r.walk(bound)
			}
		}
	case *ast.CallExpr:
		return !r.lock(e) && (r.isPostponed[e] || !r.builtin(e) && !r.atomic(e) && !r.conversion(e))
	default:
		return true
	}
	return false
}

func (r *rewriter) access(e ast.Expr, hook string) {
	if !r.isShared(e) {
		r.operands(e)
		return
	}
	r.insert(e.Pos(), "(*"+probe+"."+hook+"(&")
	r.operands(e)
	r.insert(e.End(), fmt.Sprintf(", %d))", r.siteOf(e)))
}

// operands treats an expression whose place is needed, but not its value.
func (r *rewriter) operands(e ast.Expr) {
	switch e := unparen(e).(type) {
	case *ast.Ident:
	case *ast.StarExpr:
		r.walk(e.X)
	case *ast.SelectorExpr:
		if selection := r.info.Selections[e]; selection != nil {
			r.receiver(e.X, selection)
		}
	case *ast.IndexExpr:
		// A hook of the map would run before its key, and so see too little order.
		if is[*types.Map](r, e.X) && r.maySynchronize(e.Index) {
			r.walk(e.X)
		} else {
			r.container(e.X)
		}
		r.walk(e.Index)
	default:
		r.walk(e)
	}
}

func (r *rewriter) receiver(e ast.Expr, selection *types.Selection) {
	isCopied := is[*types.Pointer](r, e) || is[*types.Interface](r, e)
	if method, isMethod := selection.Obj().(*types.Func); isMethod && len(selection.Index()) == 1 {
		_, takesPointer := method.Type().(*types.Signature).Recv().Type().(*types.Pointer)
		isCopied = isCopied || !takesPointer
	}
	if isCopied || r.info.Types[e].IsType() {
		r.walk(e)
	} else {
		r.operands(e)
	}
}

// container treats what is indexed, sliced or ranged over.
func (r *rewriter) container(e ast.Expr) {
	if is[*types.Array](r, e) {
		r.operands(e)
	} else if is[*types.Map](r, e) {
		r.around(e, "ReadMap")
	} else {
		r.walk(e)
	}
}

func (r *rewriter) around(e ast.Expr, hook string) {
	r.insert(e.Pos(), probe+"."+hook+"(")
	r.walk(e)
	r.insert(e.End(), fmt.Sprintf(", %d)", r.siteOf(e)))
}

func (r *rewriter) mapEntry(e ast.Expr) (*ast.IndexExpr, bool) {
	entry, isIndexed := unparen(e).(*ast.IndexExpr)
	return entry, isIndexed && is[*types.Map](r, entry.X)
}

func (r *rewriter) target(e ast.Expr) {
	if entry, isEntry := r.mapEntry(e); isEntry && !r.maySynchronize(entry.Index) {
		r.around(entry.X, "WriteMap")
		r.walk(entry.Index)
	} else {
		r.access(e, "Write")
	}
}

// A hook on the left runs before the right side. If that side may synchronize, the hook would see
// too little order, so it follows the statement instead.
func (r *rewriter) assignment(statement *ast.AssignStmt) {
	after := ""
	isLate, mayFollow := r.maySynchronize(statement.Rhs...), r.isInList[statement] && r.isRepeatable(statement.Lhs)
	for _, target := range statement.Lhs {
		switch entry, isEntry := r.mapEntry(target); {
		case statement.Tok == token.DEFINE:
		case !isLate:
			r.target(target)
		case !mayFollow:
			r.operands(target)
		case isEntry:
			after += "; " + r.copyOf(entry.X, func() { r.around(entry.X, "WriteMap") })
		case r.isShared(target):
			after += "; _ = &" + r.copyOf(target, func() { r.target(target) })
		}
	}
	for _, value := range statement.Rhs {
		r.walk(value)
	}
	if after != "" {
		r.insert(statement.End(), after)
	}
}

func (r *rewriter) loop(statement *ast.RangeStmt) {
	r.container(statement.X)
	// Until Go 1.21, all iterations share their variables.
	for _, variable := range []ast.Expr{statement.Key, statement.Value} {
		if name, isName := variable.(*ast.Ident); isName && name.Name != "_" && r.shared[r.info.ObjectOf(name)] {
			r.insert(statement.Body.Lbrace+1, fmt.Sprintf(" %s.Write(&%s, %d);", probe, name.Name, r.siteOf(name)))
		}
	}
	if is[*types.Chan](r, statement.X) {
		r.taking(statement.Key, statement.Body.Lbrace+1)
	}
	r.walk(statement.Body)
}

// taking adds a hook at this position, if a service has just received a message of Raft into the
// variable.
func (r *rewriter) taking(variable ast.Expr, at token.Pos) {
	name, isName := variable.(*ast.Ident)
	if !isName || name.Name == "_" || strings.HasPrefix(r.own.Name(), "raft") {
		return
	}
	has := func(field string, kind types.BasicKind) bool {
		found, _, _ := types.LookupFieldOrMethod(r.info.TypeOf(name), true, r.own, field)
		return found != nil && found.Type() == types.Typ[kind]
	}
	// A closed channel of pointers would give nil.
	if is[*types.Struct](r, name) && has("CommandValid", types.Bool) && has("CommandIndex", types.Int) {
		r.insert(at, fmt.Sprintf("; %s.Taking(%s.CommandValid, %[2]s.CommandIndex, %d);", probe, name.Name, r.siteOf(name)))
	}
}

func (r *rewriter) send(statement *ast.SendStmt) {
	if r.maySynchronize(statement.Value) {
		r.walk(statement.Chan)
	} else {
		r.around(statement.Chan, "ReadMap")
	}
	if is[*types.Struct](r, statement.Value) || is[*types.Pointer](r, statement.Value) && !r.info.Types[statement.Value].IsNil() {
		r.around(statement.Value, "Sending")
	} else {
		r.walk(statement.Value)
	}
}

// builtin returns whether it has treated the call, as do atomic, conversion and lock.
func (r *rewriter) builtin(call *ast.CallExpr) bool {
	name, isName := call.Fun.(*ast.Ident)
	if !isName || !r.info.Types[name].IsBuiltin() || len(call.Args) == 0 {
		return false
	}
	first, rest := call.Args[0], call.Args[1:]
	isMap, isSlice := is[*types.Map](r, first), is[*types.Slice](r, first)
	switch {
	case r.maySynchronize(rest...):
		return false
	case isMap && name.Name == "len":
		r.around(first, "ReadMap")
	case name.Name == "close", isMap && (name.Name == "delete" || name.Name == "clear"):
		r.around(first, "WriteMap")
	case isSlice && len(rest) > 0 && (name.Name == "append" || name.Name == "copy"):
		if (name.Name == "copy" || call.Ellipsis.IsValid()) && !is[*types.Slice](r, rest[0]) {
			return false
		}
		r.edits = append(r.edits, edit{name.Pos(), name.End(), probe + ".Slice"})
		r.walk(first)
		method := strings.ToUpper(name.Name[:1]) + name.Name[1:]
		r.insert(first.End(), fmt.Sprintf(").%s(%d", method, r.siteOf(call)))
	default:
		return false
	}
	for _, argument := range rest {
		r.walk(argument)
	}
	return true
}

func (r *rewriter) atomic(call *ast.CallExpr) bool {
	name, isSelector := call.Fun.(*ast.SelectorExpr)
	if !isSelector || len(call.Args) == 0 {
		return false
	}
	function, isFunction := r.info.Uses[name.Sel].(*types.Func)
	address, isAddress := unparen(call.Args[0]).(*ast.UnaryExpr)
	if !isFunction || !strings.HasPrefix(function.FullName(), "sync/atomic.") || !isAddress || r.maySynchronize(call.Args...) {
		return false
	}
	r.insert(address.Pos(), probe+".Atomic(")
	r.operands(address.X)
	r.insert(address.End(), fmt.Sprintf(", %d, %t)", r.siteOf(address.X), strings.HasPrefix(function.Name(), "Load")))
	for _, argument := range call.Args[1:] {
		r.walk(argument)
	}
	return true
}

func (r *rewriter) conversion(call *ast.CallExpr) bool {
	isToString := r.info.Types[call.Fun].IsType() && is[*types.Basic](r, call) && is[*types.Slice](r, call.Args[0])
	if isToString {
		r.around(call.Args[0], "ReadElements")
	}
	return isToString
}

var lockMethods = map[string]bool{
	"(*sync.Mutex).Lock": true, "(*sync.Mutex).Unlock": true,
	"(*sync.RWMutex).Lock": true, "(*sync.RWMutex).Unlock": true,
	"(*sync.RWMutex).RLock": true, "(*sync.RWMutex).RUnlock": true,
	"(sync.Locker).Lock": true, "(sync.Locker).Unlock": true,
	"(*sync.Cond).Wait": true,
}

func (r *rewriter) lock(call *ast.CallExpr) bool {
	method, isSelector := call.Fun.(*ast.SelectorExpr)
	selection := r.info.Selections[method]
	if !isSelector || selection == nil || selection.Kind() != types.MethodVal {
		return false
	}
	path, isReachable := r.embeddedPath(selection)
	isOnOneLine := r.file.Line(method.X.End()) == r.file.Line(call.Rparen)
	if !lockMethods[selection.Obj().(*types.Func).FullName()] || !isReachable || !isOnOneLine {
		return false
	}
	about := r.function
	if strings.HasSuffix(method.Sel.Name, "Lock") {
		about = r.addLock()
	}
	r.insert(call.Pos(), probe+"."+method.Sel.Name+"("+path.prefix)
	r.receiver(method.X, selection)
	r.edits = append(r.edits, edit{method.X.End(), call.Rparen, fmt.Sprintf("%s, %d", path.fields, r.site(call.Pos(), about))})
	return true
}

// addLock returns what a site says about the new place.
func (r *rewriter) addLock() string {
	r.lockCounts[r.function]++
	r.Locks = append(r.Locks, lockPlace{r.function, r.lockCounts[r.function]})
	return fmt.Sprint(r.function, "\t", r.lockCounts[r.function])
}

// delayLocks puts a delay before each statement that takes a lock, for a program that is too large
// for the other hooks.
func (r *rewriter) delayLocks(node ast.Node) (descends bool) {
	switch node := node.(type) {
	case *ast.BlockStmt:
		r.markList(node.List)
	case *ast.CaseClause:
		r.markList(node.Body)
	case *ast.CommClause:
		r.markList(node.Body)
	case *ast.ExprStmt:
		if call, isCall := node.X.(*ast.CallExpr); isCall && r.isInList[node] && r.takesLock(call) {
			site := r.site(call.Pos(), r.addLock())
			r.insert(node.Pos(), fmt.Sprintf("%s.ShardlabDelay(%d, %q); ", probe, site, r.sites[site]))
		}
	}
	return true
}

func (r *rewriter) takesLock(call *ast.CallExpr) bool {
	method, isSelector := call.Fun.(*ast.SelectorExpr)
	if !isSelector {
		return false
	}
	function, isFunction := r.info.Uses[method.Sel].(*types.Func)
	return isFunction && lockMethods[function.FullName()] && strings.HasSuffix(function.Name(), "Lock")
}

// A lockPath is the text around a receiver that leads to a pointer to its lock.
type lockPath struct{ prefix, fields string }

func (r *rewriter) embeddedPath(selection *types.Selection) (path lockPath, isReachable bool) {
	of, steps := selection.Recv(), selection.Index()
	for _, step := range steps[:len(steps)-1] {
		if pointer, isPointer := of.Underlying().(*types.Pointer); isPointer {
			of = pointer.Elem()
		}
		field := of.Underlying().(*types.Struct).Field(step)
		if !field.Exported() && field.Pkg() != r.own {
			return path, false
		}
		of, path.fields = field.Type(), path.fields+"."+field.Name()
	}
	if _, isStruct := of.Underlying().(*types.Struct); isStruct {
		path.prefix = "&"
	}
	return path, true
}
