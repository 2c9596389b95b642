module shardlab/instrument

go 1.21
