package stackcmd

import "testing"

func TestCopyArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[[2]string]copyArguments{
		{"web:/a:b", "."}:    {service: "web", remote: "/a:b", local: "."},
		{"./a:b", "web:app"}: {service: "web", remote: "app", local: "./a:b", isUpload: true},
		{"/a:b", "web:/"}:    {service: "web", remote: "/", local: "/a:b", isUpload: true},
		{"-", "web:/"}:       {service: "web", remote: "/", local: "-", isUpload: true},
		{"a", "b"}:           {},
		{"web:/a", "db:/a"}:  {},
		{"web:", "."}:        {},
		{"", "web:/"}:        {},
	} {
		got, err := parseCopyArguments(args[0], args[1])
		if got != want || (err != nil) != (want == copyArguments{}) {
			t.Errorf("%q: got %+v, %v", args, got, err)
		}
	}
}
