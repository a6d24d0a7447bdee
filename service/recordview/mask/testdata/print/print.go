// Command print prints a map, an object and an HTTP request, each with a secret, as Go does. A blank line ends each text.
package main

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
)

type card struct{ Number, Holder string }

type payment struct {
	Card  any
	Total string
}

func main() {
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.Header = http.Header{"Authorization": {"Bearer SECRET1"}, "Via": {"kept"}}
	for _, value := range []any{
		map[string]string{"card": "SECRET1 SECRET2", "total": "kept"},
		payment{"4242 4242 4242 4242", "kept"},
		payment{card{"SECRET1", "SECRET2"}, "kept"},
		payment{[]string{"SECRET1", "SECRET2"}, "kept"},
		request.Header,
	} {
		fmt.Printf("%+v\n\n%#[1]v\n\n", value)
	}
	dump, _ := httputil.DumpRequest(request, false)
	fmt.Printf("%s\n\n%q\n\n", bytes.TrimSpace(dump), dump)
	slog.New(slog.NewTextHandler(os.Stdout, nil)).Error("declined", "card", "SECRET1 SECRET2", "total", "kept")
}
