package archtest

import (
	"fmt"
	"go/ast"
)

// serverPackage is the package that creates the gRPC server.
const serverPackage = "rpc"

// bareServers may create a gRPC server without rpc's interceptors.
var bareServers = map[string]string{
	"examples/csi-dir/driver": "is a CSI driver and serves no swarm API",
}

// Servers checks that production code calls grpc.NewServer only once, in the package that installs the
// authentication, authorization and routing interceptors.
func Servers(t *Tree) []Violation {
	const fix = "register the service with rpc.NewServer, so that no method bypasses authentication, authorization and routing"
	var out []Violation
	var sites []string
	hasServerPackage := false
	for _, p := range t.Packages {
		hasServerPackage = hasServerPackage || p.Dir == serverPackage && p.hasSource()
		if isTestSupport(p.Dir) || bareServers[p.Dir] != "" {
			continue
		}
		for _, f := range p.sourceFiles() {
			grpc := f.nameOf("google.golang.org/grpc")
			ast.Inspect(f.Syntax, func(n ast.Node) bool {
				switch {
				case !calls(n, grpc, "NewServer"):
				case p.Dir == serverPackage:
					sites = append(sites, t.at(n))
				default:
					out = append(out, Violation{t.at(n), "calls grpc.NewServer", fix})
				}
				return true
			})
		}
	}
	if hasServerPackage && len(sites) != 1 {
		out = append(out, Violation{serverPackage, fmt.Sprintf("%d calls of grpc.NewServer %v, want 1", len(sites), sites), fix})
	}
	return out
}
