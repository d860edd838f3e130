//! What images expect inside a container: streams, directories, devices and generated files.
