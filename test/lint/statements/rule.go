package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

const (
	parallelMessage = "parallel assignment: assign one value in each statement, and check their order"
	headerMessage   = "statement in an if or switch header: move it to its own line"
)

// checkFile calls report for each statement that does more than one thing.
func checkFile(file *ast.File, report func(at token.Pos, message string)) {
	checkHeader := func(header ast.Stmt, conditions ...ast.Node) {
		if header != nil && !isTested(header, conditions) {
			report(header.Pos(), headerMessage)
		}
	}
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.AssignStmt:
			if len(node.Rhs) > 1 && !isSwap(node) {
				report(node.Pos(), parallelMessage)
			}
		case *ast.GenDecl:
			for _, spec := range node.Specs {
				if node.Tok == token.VAR && len(spec.(*ast.ValueSpec).Values) > 1 {
					report(spec.Pos(), parallelMessage)
				}
			}
		case *ast.IfStmt:
			checkHeader(node.Init, node.Cond)
		case *ast.SwitchStmt:
			checkHeader(node.Init, switchConditions(node)...)
		case *ast.TypeSwitchStmt:
			checkHeader(node.Init, node.Assign)
		}
	}
}

// isSwap reports whether the operands only change places. One may be resliced, as in the buffer swap a, b = b[:0], a.
func isSwap(assign *ast.AssignStmt) bool {
	if len(assign.Lhs) != len(assign.Rhs) {
		return false
	}
	var left, right []string
	for i, value := range assign.Rhs {
		if slice, ok := value.(*ast.SliceExpr); ok {
			value = slice.X
		}
		left = append(left, types.ExprString(assign.Lhs[i]))
		right = append(right, types.ExprString(value))
		if left[i] == right[i] {
			return false
		}
	}
	slices.Sort(left)
	slices.Sort(right)
	return slices.Equal(left, right)
}

// isTested reports whether a condition tests a variable that the header declares, or the last of several results that it assigns.
// That result is usually err or ok.
func isTested(header ast.Stmt, conditions []ast.Node) bool {
	assign, ok := header.(*ast.AssignStmt)
	if !ok {
		return false
	}
	tested := func(operand ast.Expr) bool {
		variable, ok := operand.(*ast.Ident)
		return ok && slices.ContainsFunc(conditions, func(condition ast.Node) bool { return uses(condition, variable.Name) })
	}
	if assign.Tok == token.DEFINE {
		return slices.ContainsFunc(assign.Lhs, tested)
	}
	return len(assign.Lhs) > len(assign.Rhs) && tested(assign.Lhs[len(assign.Lhs)-1])
}

func switchConditions(s *ast.SwitchStmt) []ast.Node {
	var conditions []ast.Node
	if s.Tag != nil {
		conditions = append(conditions, s.Tag)
	}
	for _, clause := range s.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			conditions = append(conditions, condition)
		}
	}
	return conditions
}

// uses reports whether node names the variable. A selected field or method of the same name does not count.
func uses(node ast.Node, variable string) bool {
	found := false
	ast.Inspect(node, func(child ast.Node) bool {
		switch child := child.(type) {
		case *ast.SelectorExpr:
			found = found || uses(child.X, variable)
			return false
		case *ast.Ident:
			found = found || child.Name == variable
		}
		return true
	})
	return found
}
