module racy

go 1.21
