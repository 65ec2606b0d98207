module environment

go 1.26.0
