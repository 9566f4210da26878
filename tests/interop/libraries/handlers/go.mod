module handlers

go 1.21

require (
	github.com/gorilla/handlers v1.5.2
	github.com/gorilla/sessions v1.2.2
	ringside v0.0.0
)

require (
	github.com/felixge/httpsnoop v1.0.3 // indirect
	github.com/gorilla/securecookie v1.1.2 // indirect
)

replace ringside => ../../../../proto/clients/go
