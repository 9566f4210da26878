module ringside

go 1.27
