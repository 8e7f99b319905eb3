@node "%~dp0tools.sh" %*
