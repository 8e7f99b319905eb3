@node "%~dp0mqproxy" %*
