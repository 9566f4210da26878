module handlers

go 1.27

require (
	github.com/gorilla/handlers v1.5.2
	github.com/gorilla/sessions v1.4.0
	ringside v0.0.0
)

require (
	github.com/felixge/httpsnoop v1.1.0 // indirect
	github.com/gorilla/securecookie v1.1.2 // indirect
)

replace ringside => ../../../../proto/clients/go
