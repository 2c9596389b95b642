package main

// Edits the text of one file.

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"sort"
	"strings"
)

const probe = "_shardlabProbe"

type edit struct {
	from, to token.Pos
	text     string
}

type rewriter struct {
	*program
	info   *types.Info
	own    *types.Package
	source string
	// As stacks show the file.
	name  string
	file  *token.File
	edits []edit
	// The function that is being rewritten, as a lockPlace names it.
	function string
	// The local variables that several goroutines may reach.
	shared map[types.Object]bool
	// The statements that another one may follow.
	isInList map[ast.Stmt]bool
	// The calls after defer and go. A hook around their arguments would run too early.
	isPostponed map[*ast.CallExpr]bool
}

func (r *rewriter) rewrite(tree *ast.File, lacksGenerics bool) (text string, isChanged bool) {
	r.file, r.shared, r.isInList = r.positions.File(tree.Package), r.sharedLocals(tree), map[ast.Stmt]bool{}
	r.isPostponed = map[*ast.CallExpr]bool{}
	var wrappers []string
	for _, declaration := range tree.Decls {
		r.function = r.own.Name()
		if function, isFunction := declaration.(*ast.FuncDecl); isFunction {
			r.function += "." + nameOf(function)
			if r.isWrapper(function) {
				wrappers = append(wrappers, fmt.Sprintf("{%d, %d}", r.file.Line(function.Pos()), r.file.Line(function.End())))
			}
		}
		if r.OnlyLocksOf == nil {
			r.walk(declaration)
		} else {
			r.addFailpoints(declaration, tree.Comments)
			ast.Inspect(declaration, r.delayLocks)
		}
	}
	r.wrappers = append(r.wrappers, fmt.Sprintf("%q: {%s}", r.name, strings.Join(wrappers, ", ")))
	if len(r.edits) == 0 {
		return "", false
	}
	r.insert(tree.Name.End(), fmt.Sprintf("; import %s %q", probe, r.Probe))
	if lacksGenerics {
		text = "//go:build go1.21\n\n//line :1:1\n"
		r.removeConstraints(tree)
	}
	return text + r.edited(r.file.Pos(0), r.file.Pos(len(r.source))), true
}

// The file has met its constraints, and may have only one.
func (r *rewriter) removeConstraints(tree *ast.File) {
	for _, group := range tree.Comments {
		for _, comment := range group.List {
			isConstraint := strings.HasPrefix(comment.Text, "//go:build") || strings.HasPrefix(comment.Text, "// +build")
			if isConstraint && comment.Pos() < tree.Package {
				r.edits = append(r.edits, edit{comment.Pos(), comment.End(), ""})
			}
		}
	}
}

func nameOf(function *ast.FuncDecl) string {
	if function.Recv == nil {
		return function.Name.Name
	}
	receiver, _, _ := strings.Cut(types.ExprString(function.Recv.List[0].Type), "[")
	return strings.Trim(receiver, "*()") + "." + function.Name.Name
}

// isWrapper is true for a function such as sendRequestVote or persist, whose caller says more.
func (r *rewriter) isWrapper(function *ast.FuncDecl) bool {
	name := strings.ToLower(function.Name.Name)
	if function.Body == nil || strings.HasPrefix(name, "persist") || strings.HasPrefix(name, "save") {
		return true
	}
	results := function.Type.Results
	return results.NumFields() == 1 && types.ExprString(results.List[0].Type) == "bool" && len(function.Body.List) <= 4
}

// Edits at the same position keep the order in which they were made.
func (r *rewriter) insert(at token.Pos, text string) {
	// A keyword may come directly before, as in `range(list)`.
	if strings.HasPrefix(text, probe) {
		text = " " + text
	}
	r.edits = append(r.edits, edit{at, at, text})
}

func (r *rewriter) text(from, to token.Pos) string {
	return r.source[r.file.Offset(from):r.file.Offset(to)]
}

func (r *rewriter) edited(from, to token.Pos) string {
	sort.SliceStable(r.edits, func(i, j int) bool { return r.edits[i].from < r.edits[j].from })
	var text strings.Builder
	for _, it := range r.edits {
		text.WriteString(r.text(from, it.from) + it.text)
		from = it.to
	}
	return text.String() + r.text(from, to)
}

// copyOf returns the text of a node after some edits, and leaves the node itself as it is.
func (r *rewriter) copyOf(node ast.Node, makeEdits func()) string {
	others := r.edits
	defer func() { r.edits = others }()
	r.edits = nil
	makeEdits()
	return r.edited(node.Pos(), node.End())
}

// site returns the number of a new site.
func (r *rewriter) site(at token.Pos, about string) int {
	r.sites = append(r.sites, fmt.Sprintf("%s:%d\t%s", r.name, r.file.Line(at), about))
	return len(r.sites) - 1
}

func (r *rewriter) siteOf(variable ast.Expr) int {
	about := []rune(types.ExprString(variable))
	if len(about) > 40 {
		about = append(about[:37], []rune("...")...)
	}
	return r.site(variable.Pos(), string(about))
}
