module ringside/shop

go 1.27
