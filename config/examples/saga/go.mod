module saga

go 1.27

require ringside v0.0.0

replace ringside => ../../../proto/clients/go
