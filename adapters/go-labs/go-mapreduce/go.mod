module 6.5840

go 1.21

require shardlab/guest v0.0.0

replace shardlab/guest => ../../../sim/wasm/guest
