package preflight

// IDHTTP is the ID of the finding that the HTTP server requires no token.
const IDHTTP = "http_token"

func (j *judge) http() {
	if s := j.Settings; s.Unprotected != "" {
		j.add(IDHTTP, Warn, "http.listen", "no token is set, so anyone who reaches "+s.Listen+" can read "+s.Unprotected,
			"set http.token_file (openssl rand -hex 32 makes a token), or listen on 127.0.0.1")
	}
}
