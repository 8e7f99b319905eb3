@node "%~dp0mqadmin" %*
