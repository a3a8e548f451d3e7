package site

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
)

// maxExpressionLen bounds the work for one rule.
const maxExpressionLen = 16 << 10

// truth is ordered so that "and" is the minimum, "or" the maximum, and "not" the negative.
type truth int

const no, maybe, yes truth = -1, 0, 1

func truthOf(holds bool) truth {
	if holds {
		return yes
	}
	return no
}

// call is a matcher such as Host(`a`). Its name is in lower case, and it has at least one argument.
type call struct {
	name string
	args []string
	// pattern is the last argument of a matcher that takes a regular expression, if that is valid.
	pattern *regexp.Regexp
}

func (c call) matches(text string) truth {
	if c.pattern == nil {
		return maybe
	}
	return truthOf(c.pattern.MatchString(text))
}

// expression is the rule of a router, or the constraints of a proxy. Both have the syntax of Go.
type expression struct {
	root    ast.Expr
	calls   map[ast.Expr]call
	invalid bool
}

func parseExpression(text string) expression {
	if text == "" || len(text) > maxExpressionLen {
		return expression{}
	}
	root, err := parser.ParseExpr(text)
	e := expression{root: root, calls: map[ast.Expr]call{}}
	if err != nil || !e.collect(root) {
		return expression{invalid: true}
	}
	return e
}

// collect adds the calls below a node, and reports whether the syntax is Traefik's.
func (e expression) collect(node ast.Expr) bool {
	switch n := node.(type) {
	case *ast.ParenExpr:
		return e.collect(n.X)
	case *ast.UnaryExpr:
		return n.Op == token.NOT && e.collect(n.X)
	case *ast.BinaryExpr:
		return (n.Op == token.LAND || n.Op == token.LOR) && e.collect(n.X) && e.collect(n.Y)
	case *ast.CallExpr:
		name, named := n.Fun.(*ast.Ident)
		if !named || len(n.Args) == 0 {
			return false
		}
		c := call{name: strings.ToLower(name.Name)}
		for _, argument := range n.Args {
			literal, isLiteral := argument.(*ast.BasicLit)
			if !isLiteral || literal.Kind != token.STRING {
				return false
			}
			value, _ := strconv.Unquote(literal.Value)
			c.args = append(c.args, value)
		}
		if strings.Contains(c.name, "regex") {
			c.pattern, _ = regexp.Compile(c.args[len(c.args)-1])
		}
		e.calls[n] = c
		return true
	}
	return false
}

// value evaluates a node, given the value of each call.
func (e expression) value(node ast.Expr, of func(call) truth) truth {
	switch n := node.(type) {
	case *ast.ParenExpr:
		return e.value(n.X, of)
	case *ast.UnaryExpr:
		return -e.value(n.X, of)
	case *ast.BinaryExpr:
		if n.Op == token.LAND {
			return min(e.value(n.X, of), e.value(n.Y, of))
		}
		return max(e.value(n.X, of), e.value(n.Y, of))
	case *ast.CallExpr:
		return of(e.calls[n])
	}
	return maybe
}
