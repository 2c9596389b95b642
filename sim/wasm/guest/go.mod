module shardlab/guest

go 1.21
