@node "%~dp0mqshutdown" %*
