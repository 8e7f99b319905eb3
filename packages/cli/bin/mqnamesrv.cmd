@node "%~dp0mqnamesrv" %*
