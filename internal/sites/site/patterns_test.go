package site

import "testing"

func TestWildcardCovers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		wildcard, host string
		want           bool
	}{
		{"*", "example.com", true},
		{"*.example.com", "Shop.example.com", true},
		{"*.example.com", "a.shop.example.com", false},
		{"**.Example.com", "shop.example.com", true},
		{"**.example.com", "a.shop.example.com", true},
		{"**.example.com", "example.com", false},
		{"**.example.com", "shop.counterexample.com", false},
	} {
		if got := wildcardCovers(c.wildcard, c.host); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestStarsOfAnyDepthDoNotCountForTheRank(t *testing.T) {
	t.Parallel()
	exact, anyDepth := rank(settings{"rule": "Host(`a.example.com`)"}), rank(settings{"rule": "Host(`**.example.com`)"})
	if anyDepth != exact-1 {
		t.Errorf("got the rank %d, want one below %d", anyDepth, exact)
	}
}
