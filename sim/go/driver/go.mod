module shardlab/driver

go 1.21

require shardlab/guest v0.0.0

replace shardlab/guest => ../../wasm/guest
