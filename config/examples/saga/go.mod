module saga

go 1.19

require ringside v0.0.0

replace ringside => ../../../proto/clients/go
